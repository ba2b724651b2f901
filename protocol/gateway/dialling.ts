/**
 * An option for `connect` of node:net. It sets how long Node tries each address of a host name. By default, Node tries the next address
 * after 250 ms. This is too short for a slow connection, or if the first packet is lost. A host name with two addresses could then not be
 * reached.
 */
export const DIAL_EACH_ADDRESS = { autoSelectFamilyAttemptTimeout: 2_000 } as const;
