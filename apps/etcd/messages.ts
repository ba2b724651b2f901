/**
 * The types of the messages in definitions/store.ts. A received message has a value in every field outside a `oneof`. A
 * sent message may leave fields out, which the client reads as 0.
 */
import type Long from "long";

export interface Header {
  readonly cluster_id: Long;
  readonly member_id: Long;
  readonly revision: number;
  readonly raft_term: number;
}

export interface Answer {
  readonly header: Header;
}

export interface KeyValue {
  readonly key: Uint8Array;
  readonly create_revision?: number | undefined;
  readonly mod_revision: number;
  readonly version?: number | undefined;
  readonly value?: Uint8Array | undefined;
  readonly lease?: Long | undefined;
}

/** One key, or the keys from `key` to below `range_end`. A `range_end` of one zero byte means no end. */
export interface KeyRange {
  readonly key: Uint8Array;
  readonly range_end: Uint8Array;
}

export interface RangeRequest extends KeyRange {
  readonly limit: Long;
  readonly revision: Long;
  readonly sort_order: number;
  readonly sort_target: number;
  readonly serializable: boolean;
  readonly keys_only: boolean;
  readonly count_only: boolean;
  readonly min_mod_revision: Long;
  readonly max_mod_revision: Long;
  readonly min_create_revision: Long;
  readonly max_create_revision: Long;
}

export interface RangeResponse extends Answer {
  readonly kvs: readonly KeyValue[];
  readonly more: boolean;
  readonly count: number;
}

export interface PutRequest {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly lease: Long;
  readonly prev_kv: boolean;
  readonly ignore_value: boolean;
  readonly ignore_lease: boolean;
}

export interface PutResponse extends Answer {
  readonly prev_kv?: KeyValue | undefined;
}

export interface DeleteRangeRequest extends KeyRange {
  readonly prev_kv: boolean;
}

export interface DeleteRangeResponse extends Answer {
  readonly deleted: number;
  readonly prev_kvs: readonly KeyValue[];
}

export interface Compare extends KeyRange {
  readonly result: number;
  readonly target: number;
  readonly version?: Long | undefined;
  readonly create_revision?: Long | undefined;
  readonly mod_revision?: Long | undefined;
  readonly value?: Uint8Array | undefined;
  readonly lease?: Long | undefined;
}

export interface RequestOp {
  readonly request_range?: RangeRequest | null | undefined;
  readonly request_put?: PutRequest | null | undefined;
  readonly request_delete_range?: DeleteRangeRequest | null | undefined;
  readonly request_txn?: TxnRequest | null | undefined;
}

export interface TxnRequest {
  readonly compare: readonly Compare[];
  readonly success: readonly RequestOp[];
  readonly failure: readonly RequestOp[];
}

export interface ResponseOp {
  readonly response_range?: RangeResponse | undefined;
  readonly response_put?: PutResponse | undefined;
  readonly response_delete_range?: DeleteRangeResponse | undefined;
  readonly response_txn?: TxnResponse | undefined;
}

export interface TxnResponse extends Answer {
  readonly succeeded: boolean;
  readonly responses: readonly ResponseOp[];
}
