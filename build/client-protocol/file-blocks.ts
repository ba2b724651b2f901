/**
 * The blocks on what tells a client where the members are: the cluster file, the files next to it, and the address
 * list.
 */
import { assert } from "../../protocol/base/errors.ts";
import { nodeCrypto as crypto } from "../../protocol/crypto/node.ts";
import { encodeAddresses, LINKS } from "../../protocol/gateway/capabilities.ts";
import {
  encodeAddressFile,
  encodeAddressList,
  type SignedAddressList,
  signAddressList,
} from "../../protocol/membership/address-list.ts";
import { clusterFileText } from "../../protocol/membership/cluster.ts";
import { encodeChain, followLinks, ViewChain } from "../../protocol/membership/view-chain.ts";
import { cluster, clusterFile, link, nextView, session, signers, view } from "./example.ts";
import {
  ascii,
  counted,
  describeAddress,
  fixed,
  formatVectors,
  joined,
  layout,
  sized,
  tag,
  u8,
  u32,
  u53,
  variable,
} from "./layouts.ts";

function describeList(list: SignedAddressList): string {
  const addresses = list.addresses.map((address) => [u32(address.id), describeAddress(address)]);
  const body = [
    u32(list.view, "*body:* view id"),
    fixed(list.viewDigest, "*body:* the digest of that view"),
    u53(list.number, "*body:* number"),
    counted("u8", addresses, "*body:* replica ids with their [addresses](#views)"),
  ];
  const domain = tag("quorate/addresses/1", cluster);
  const signatures = signers.map(({ signKey, sign }) => [
    fixed(signKey, ""),
    fixed(sign(joined([domain, ...body])), ""),
  ]);
  const meaning = `in ascending order of key: an administrator's key, and its signature of tag ${domain.meaning} ‖ body`;
  return layout([ascii("QAL1"), ...body, counted("u8", signatures, meaning)], encodeAddressList(list));
}

export function describeFiles(): Record<string, string> {
  const chain = followLinks(crypto, ViewChain.of(view), [link]);
  assert(chain instanceof ViewChain, "the example's view link is valid");
  const addresses = nextView.members.map((member) => ({ ...member, host: `10.0.1.${member.id}` }));
  const list = signAddressList(
    cluster,
    { view: nextView.id, viewDigest: nextView.digest, number: session, addresses },
    signers,
  );
  const listField = sized(encodeAddressList(list), "address list");
  const frame = encodeAddresses(encodeAddressList(list));
  const viewsFile = encodeChain(chain);
  const addressesFile = encodeAddressFile(chain, list);
  return {
    "cluster.json": `\`\`\`json\n${clusterFileText(clusterFile)}\`\`\``,
    "views file": layout([ascii("QVC1"), counted("u32", [[sized(link, "")]], "view links from view 0 on")], viewsFile),
    ADDRESSES: layout(
      [
        u8(LINKS),
        u32(0xffff_ffff, "`ffffffff`"),
        counted("u8", [[listField]], "the replica's address list, if it has one"),
      ],
      frame,
    ),
    "address list": describeList(list),
    "addresses file": layout(
      [ascii("QAF1"), listField, variable("rest", viewsFile, "view links, in the format of `cluster.json.views`")],
      addressesFile,
    ),
    "file vectors": formatVectors({
      "cluster.json.views": viewsFile,
      ADDRESSES: frame,
      "cluster.json.addresses": addressesFile,
    }),
  };
}
