/**
 * Tests do not take levels from `SINCE`, so that they notice a changed row. Protocol section 9 lists what each level
 * adds.
 */
export const LEVEL_1 = 1;
export const LEVEL_2 = 2;
export const LEVEL_3 = 3;
export const LEVEL_4 = 4;
export const LEVEL_5 = 5;
export const LEVEL_6 = 6;
export const LEVEL_7 = 7;
export const LEVEL_8 = 8;
export const LEVEL_9 = 9;
export const LEVEL_10 = 10;
export const LEVEL_11 = 11;
export const LEVEL_12 = 12;
export const LEVEL_13 = 13;
