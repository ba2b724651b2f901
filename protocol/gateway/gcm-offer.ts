/**
 * A client says that it can open frames that are encrypted with AES-GCM (protocol section 2, "Encryption"). For this, its first
 * encrypted frame asks for view links with a special value instead of the number of a view. Gateways do not answer this, but older gateways
 * send an empty answer.
 */
export const GCM_OFFERED = 0xffff_fffb;
