/**
 * An option for `connect` of node:net: how long to try each address of a host name. Node's 250 ms is too short for a
 * slow link or a lost packet, and a host with two addresses would be unreachable.
 */
export const DIAL_EACH_ADDRESS = { autoSelectFamilyAttemptTimeout: 2_000 } as const;
