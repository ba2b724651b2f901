/** The levels by name. Tests do not take them from `SINCE`, so that they notice a changed row. */
export const REPAIRS_LEVEL = 1;
export const STORE_LEVEL = 2;
export const ENCRYPTION_LEVEL = 3;
export const ETCD_LEVEL = 4;
export const SPEED_LEVEL = 5;
export const HARDENING_LEVEL = 6;
export const ISOLATION_LEVEL = 7;
export const BOUNDS_LEVEL = 8;
