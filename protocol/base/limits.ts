/**
 * All limits of the system (protocol section 8). The assertions at the end of this file check that the limits fit each other. If a
 * limit has a unit, such as bytes or milliseconds, its name contains the unit.
 */
import { assert } from "./errors.ts";
import { HARDENING_LEVEL } from "./levels.ts";

const KIB = 1024;
const MIB = 1024 * KIB;

/**
 * The version of the message formats: those between replicas, and those between clients and replicas. If one of these formats changes, this
 * number must be raised.
 */
export const WIRE_VERSION = 4;

export const REPLICAS_MAX = 64;
export const KEY_BYTES_MAX = 4 * KIB;
/** The size of the largest request that etcd accepts by default. */
export const VALUE_BYTES_MAX = 1536 * KIB;
export const REQUEST_BYTES_MAX = 2 * MIB;
export const REQUEST_COMMANDS_MAX = 10_000;
/**
 * The largest size of an envelope. A client sends an envelope with each request, to prove who sent the request. The envelope has the view,
 * keys, the replica that sends the full result, and either 16 bytes for each member or one signature.
 */
export const ENVELOPE_BYTES_MAX = 2 * KIB;
export const BATCH_BYTES_MAX = 4 * MIB;
export const BATCH_REQUESTS_MAX = 4_000;
/** The largest number of administrators of a view, and so also of signatures on a statement. */
export const ADMINISTRATORS_MAX = 16;
/** The largest number of statements in one batch. It is low because replicas verify the signatures of statements during execution. */
export const BATCH_STATEMENTS_MAX = 16;
export const STATEMENT_BODY_BYTES_MAX = 256 * KIB;
/** The largest number of prefixes that one grant may name for reading. The same limit applies to the prefixes for writing. */
export const GRANT_PREFIXES_MAX = 256;
export const GRANTS_PAGE_MAX = 512;
export const GRANTS_PAGE_BYTES = 128 * KIB;
/** The number of a statement is a time. This time may be at most this much later than the time of the batch with the statement. */
export const STATEMENT_AHEAD_MS_MAX = 60 * 60 * 1000;
/** How long an UPGRADE is valid. If the replicas cannot decide the UPGRADE, later requests wait until this time is over. */
export const UPGRADE_VALID_MS = 30_000;
export const FRAME_BYTES_MAX = 8 * MIB;
/** The largest size of one WebSocket message from a client. */
export const CLIENT_FRAME_BYTES_MAX = REQUEST_BYTES_MAX + ENVELOPE_BYTES_MAX + 64;

/**
 * If the sequence of a request is at least this much above the base of its session, replicas do not execute the request and answer
 * WINDOW_FULL (section 3). The base is the lowest sequence that the client has not acknowledged.
 */
export const SESSION_WINDOW = 1_024;
/** The setting `maxClients` of a new cluster. */
export const CLIENTS_DEFAULT = 10_000;
/** The largest value of the setting `maxClients`. */
export const CLIENTS_MAX = 1_000_000;
/** How many sessions one client may have. A further session removes the oldest one (section 3). */
export const SESSIONS_MAX = 1_024;
/**
 * The number of a new session is a time. This time may be at most this much later than the time of the batch with the session's first
 * request.
 */
export const SESSION_AHEAD_MS_MAX = 60 * 60 * 1000;
/**
 * From level 1 on, this limit replaces `SESSION_AHEAD_MS_MAX` while there are `maxClients` clients. Replicas cannot forget a client before
 * agreed time has reached the number of its newest session. With the lower limit, they can forget clients earlier. The limit is 70 s
 * because the client library needs this distance: after a session has expired, the next session can have a number up to 67 s above the old
 * one.
 */
export const SESSION_AHEAD_FULL_MS_MAX = 70 * 1000;
/** Replicas forget a client and its sessions if the client sends nothing for this long. */
export const CLIENT_IDLE_MS_MAX = 30 * 24 * 60 * 60 * 1000;
/**
 * From level 1 on: when there are more than `maxClients` clients, some lose their places in the client table to others. Replicas remember
 * at most this many of these *former clients*, and also the regular clients (see `REGULAR_AFTER_MS`).
 */
export const FORMER_CLIENTS_MAX = 100_000;
/** From level 1 on: how many clients may be regular. Replicas remember a regular client even if very many other clients come after it. */
export const REGULAR_CLIENTS_MAX = 50_000;
/** A client becomes regular when there is at least this much time between its first and its latest request. */
export const REGULAR_AFTER_MS = 60 * 60 * 1000;
/** A regular client that sends nothing for this long can lose its place among the regular clients to another client. */
export const REGULAR_IDLE_MS_MAX = 24 * 60 * 60 * 1000;
/**
 * Replicas cache their replies, because a client may send a request again. If a result is larger than this, the cached reply has only the
 * status and the digest of the result.
 */
export const CACHED_REPLY_BYTES_MAX = 64 * KIB;
/** The largest size of all cached replies of one client at level 0. */
export const CACHED_REPLIES_BYTES_MAX = 64 * MIB;
/** From level 1 on: replicas keep at most this many records about one client. A record is a session or an executed sequence. */
export const CLIENT_RECORDS_MAX = 16 * 1024;
/** From level 1 on: the largest size of all cached replies of one client. */
export const CLIENT_REPLIES_BYTES_MAX = 8 * MIB;
/**
 * The largest number of records about all clients together is this number plus `LIGHT_RECORDS_MAX` for each of `maxClients` clients. A
 * record is a session or an executed sequence.
 */
export const RECORDS_MAX = 200_000;
/**
 * The largest size of the cached replies of all clients together is this number plus `LIGHT_REPLIES_BYTES_MAX` for each of `maxClients`
 * clients.
 */
export const REPLIES_BYTES_MAX = 64 * MIB;
/**
 * A client is *light* if it has at most this many records, and at most `LIGHT_REPLIES_BYTES_MAX` bytes of cached replies. When all clients
 * together have too many records or bytes, some of them lose their places in the client table, but light clients never do.
 */
export const LIGHT_RECORDS_MAX = 4;
/** The largest size of all cached replies of a light client (see `LIGHT_RECORDS_MAX`). */
export const LIGHT_REPLIES_BYTES_MAX = 256;
/** If a result is larger than this, only the replica that the client has named sends the whole result. The others send its digest. */
export const LARGE_RESULT_BYTES = 1 * KIB;

export const RANGE_BYTES_MAX = 256 * KIB;
export const RANGE_ENTRIES_MAX = 10_000;

/**
 * The largest number of comparisons and operations in one transaction, including those of nested transactions, and the largest depth of
 * nesting.
 */
export const TXN_PARTS_MAX = 10_000;
export const TXN_DEPTH_MAX = 16;
/** The length of each of the three lists of a transaction. */
export const TXN_LIST_MAX = 1_024;
/** How many keys the ranges in all comparisons of one transaction may have, and how large its results may be. */
export const TXN_COMPARED_KEYS_MAX = 10_000;
export const TXN_RESULTS_BYTES_MAX = 7680 * KIB;

/** The limits that level 6 has raised. */
export interface StoreLimits {
  readonly valueBytes: number;
  readonly txnParts: number;
  readonly txnDepth: number;
  readonly txnResultsBytes: number;
}
const STORE_LIMITS: StoreLimits = {
  valueBytes: VALUE_BYTES_MAX,
  txnParts: TXN_PARTS_MAX,
  txnDepth: TXN_DEPTH_MAX,
  txnResultsBytes: TXN_RESULTS_BYTES_MAX,
};
export const EARLIER_LIMITS: StoreLimits = {
  valueBytes: 1 * MIB,
  txnParts: 1_024,
  txnDepth: 4,
  txnResultsBytes: 2 * MIB,
};

export function storeLimitsAt(level: number): StoreLimits {
  return level >= HARDENING_LEVEL ? STORE_LIMITS : EARLIER_LIMITS;
}

/** Releases below level 6, replicas and clients alike, cannot decode a command or result with a longer value. */
export const EARLIER_DECODED_BYTES_MAX: number = EARLIER_LIMITS.valueBytes + 64 * KIB;
/** The highest revision that `raiseRevision` accepts. It leaves room for as many further changes. */
export const RAISED_REVISION_MAX: number = 2 ** 52;
/**
 * The largest size of the values that one transaction may keep. For example, a `set` that only changes the lease of a key writes the whole
 * entry again, with the old value. The request does not contain this value, so the limits for requests do not count it.
 */
export const TXN_KEPT_BYTES_MAX = 2 * MIB;
/**
 * Limits for all requests of one batch together. `BATCH_READ_BYTES_MAX` is for the values that transactions and reads of old revisions
 * read. `BATCH_KEPT_BYTES_MAX` is for old values that are written again, for example because a command changes only the lease of a key. The
 * requests do not contain these values.
 */
export const BATCH_READ_BYTES_MAX = 64 * MIB;
export const BATCH_KEPT_BYTES_MAX = BATCH_BYTES_MAX;
/**
 * At levels 2 and 3: how many keys one command may delete, and the largest total length of these keys. For the keys of a lease that is
 * revoked, these limits apply at every level.
 */
export const DELETED_KEYS_MAX = 10_000;
export const DELETED_KEY_BYTES_MAX = 1 * MIB;
/**
 * From level 4 on: how many keys the ranges of one command may delete, and the largest total length of these keys. It takes
 * about as long to delete so many keys as one client may use in one batch for other commands.
 */
export const RANGE_DELETED_KEYS_MAX = 32_768;
export const RANGE_DELETED_BYTES_MAX = 2 * MIB;
/** How many keys a replica looks at to make one page, and to answer one `count`. */
export const PAGE_KEYS_MAX = 10_000;
export const COUNTED_KEYS_MAX = 100_000;
/** A command can look at many keys, for example to count them. This is how many keys all commands of one batch together may look at. */
export const BATCH_KEYS_MAX = 1_000_000;
/**
 * The history of the store consists of its old changes. By default, these limits say which old changes are kept: their age in seconds,
 * their number, and the size of their entries. Administrators can change these limits.
 */
export const HISTORY_SECONDS = 60 * 60;
export const HISTORY_CHANGES = 1_000_000;
export const HISTORY_BYTES = 1024 * MIB;
/** The largest number of old changes that administrators may set as the limit of the history. Each change takes 27 bytes of memory. */
export const HISTORY_CHANGES_MAX = 100_000_000;
/**
 * The values that the programs of administrators accept as limits of the history. With lower limits, the store could delete changes before
 * the replicas have sent them to the clients that watch these keys. From level 4 on, replicas refuse lower limits, too. So another `min`
 * needs a new level.
 */
export const HISTORY_LIMITS = {
  seconds: { min: 60, max: Number.MAX_SAFE_INTEGER },
  changes: { min: 10_000, max: HISTORY_CHANGES_MAX },
  bytes: { min: 16 * MIB, max: Number.MAX_SAFE_INTEGER },
} as const;
/** How many leases one command may renew. */
export const LEASES_PER_COMMAND_MAX = 10_000;
export const LEASES_MAX = 1_000_000;
export const LEASES_PER_CLIENT_MAX = 100_000;
/** The shortest and the longest time to live of a lease. */
export const LEASE_SECONDS_MIN = 5;
export const LEASE_SECONDS_MAX = 9_000_000_000;
/** How many ranges all watches of one connection may have in total, and how many ranges all watches at one replica may have. */
export const WATCH_RANGES_MAX = 1_024;
export const WATCH_RANGES_TOTAL_MAX = 100_000;
/**
 * How many changes one answer to a watch may have. Only an answer with a single revision may have more, and only if the client has said
 * that it accepts such answers (CAN_LARGE_ANSWERS).
 */
export const WATCH_CHANGES_MAX = 16_384;
/** How many changes one revision may have. */
export const REVISION_CHANGES_MAX: number = RANGE_DELETED_KEYS_MAX + EARLIER_LIMITS.txnParts;

/**
 * How many requests of one client, in all its sessions together, may be pending, and their total size. Further requests get BUSY. Requests
 * that other replicas forward are counted separately, with the same limit.
 */
export const PENDING_PER_CLIENT_MAX = 4_096;
export const PENDING_BYTES_PER_CLIENT_MAX = 64 * MIB;
/** How many requests of all clients may be pending at one replica, and their total size. Further requests get BUSY. */
export const PENDING_MAX = 65_536;
export const PENDING_BYTES_MAX = 256 * MIB;

/** How many statements may be pending. Statements do not count for the other limits of pending requests. */
export const PENDING_STATEMENTS_MAX = 64;

/**
 * How many received requests may wait until their MAC or signature is checked, and their total size: for all clients together, and for one
 * client. Further requests get BUSY.
 */
export const INTAKE_REQUESTS_MAX = 16_384;
export const INTAKE_REQUESTS_PER_CLIENT_MAX = 4_096;
export const INTAKE_BYTES_MAX = 64 * MIB;
export const INTAKE_BYTES_PER_CLIENT_MAX = 16 * MIB;
/**
 * The cost of a request is the sum of `REQUEST_COST`, `COMMAND_COST` for each of its commands, and 1 for every `BYTES_PER_COST` bytes. A
 * transaction counts as many commands as it has parts (command-count.ts). Replicas share their time between clients by cost. So a client
 * gets no larger share by sending many small requests or a few large ones.
 */
export const REQUEST_COST = 1_024;
export const COMMAND_COST = 256;
export const BYTES_PER_COST = 4;
/** Replicas serve waiting clients in rounds. In each round, they serve requests of about this total cost for each client. */
export const ROUND_COST = 2 * REQUEST_COST;
/**
 * From each client, the leader may always put requests of this total cost into a batch. The limit is higher if at least half of the clients
 * have more requests for this batch (batch-filling.ts).
 */
export const BATCH_COST_EACH_MIN = 8 * REQUEST_COST;
/** The costs of what only the execution shows: a key that a command looks at, an entry that it returns, and the bytes of values that it reads. */
export const KEY_COST = 8;
export const ENTRY_COST = 64;
export const READ_BYTES_PER_COST = 16;
/** Replicas assume that they do work of this cost in one millisecond. For results, this is 40 MB in one second. */
export const RESULTS_PACE = 10_000;
/** Beside other clients, the wait of a client with debts is at least this many times as long as its work took at `RESULTS_PACE`. */
export const DEBT_TIMES_MIN = 4;
/** The longest time for which the next requests of a client wait because of its debts. */
export const DEBT_MS_MAX = 2_000;
/** Work and results of one client in one batch that cost at most this much cause no debts. */
export const RESULTS_FREE_COST = (64 * KIB) / BYTES_PER_COST;
/** A replica looks at this many recent batches to find out how many clients are active. */
export const LATE_BATCHES = 32;
/** The replica ignores batches that are older than this when it looks for active clients. */
export const LATE_MS = 1_000;
/**
 * A client with requests in at least this share of the recent batches counts as one active client. A client with requests in fewer of these
 * batches counts as less than one client.
 */
export const PRESENT_SHARE = 1 / 4;

/**
 * A replica estimates how long it needs for all pending requests. If this is longer than a limit, clients that use more than their share
 * get BUSY. The limit is twice the time that the fastest recent instance took, but at least `QUEUE_US_MIN` and at most `QUEUE_US_MAX`.
 */
export const QUEUE_US_MIN = 75_000;
export const QUEUE_US_MAX = 1_000_000;
/** Requests of this total cost may always be pending, even if the replica needs more time for them than the limit above allows. */
export const QUEUE_COST_MIN = 512 * KIB;
/**
 * If requests are very large, the limits above have room for only a few. So this many requests of average cost may always be pending, as
 * long as serving them takes at most `QUEUE_US_MAX`. Eight requests of 1 MiB fill two batches.
 */
export const QUEUE_REQUESTS_MIN = 8;
/**
 * All clients together may always have this many requests of average cost pending, if each client has at most an equal share of them and
 * serving them takes at most `QUEUE_US_MAX`. Without this rule, a program that puts a hundred values of 64 KiB at the same time would get
 * BUSY again and again.
 */
export const QUEUE_SHARED_REQUESTS = 256;
/** The cost that may be pending while the replica does not know yet how fast it serves requests. */
export const QUEUE_COST_START = 16 * MIB;
/**
 * The queue is full when the cost of all pending requests reaches a limit. But if a client has no pending request, a replica accepts one
 * request from this client, as long as the total cost then is at most this many times the limit.
 */
export const QUEUE_CROWDED_MAX = 4;
/**
 * The same for the only unfinished request of a session, so that a thousand programs can share one identity. A client can claim this for
 * any request. So the number is below `QUEUE_CROWDED_MAX`, which leaves room for other clients.
 */
export const QUEUE_CROWDED_BY_SESSIONS_MAX = 3;

/**
 * Space for requests that other replicas forward, in addition to `PENDING_BYTES_MAX`: for all clients together, and for one client. From
 * these requests, replicas learn that the leader ignores a client. If a replica dropped them, this client might never be served.
 */
export const FORWARDED_BYTES_RESERVE = 32 * MIB;
export const FORWARDED_BYTES_PER_CLIENT_MAX = 8 * MIB;
/**
 * Space for `resolve` requests: the number for one client, and the size for all clients. Other requests cannot use this space. So a client
 * can always find out what happened to an earlier request.
 */
export const RESERVED_PER_CLIENT_MAX = 1_088;
export const RESERVED_BYTES_MAX = 32 * MIB;

/**
 * How many BUSY answers a replica sends in 10 ms: to one client, and to all clients together. After that, it drops the requests for which
 * it has no room, without decoding or answering them. The clients send them again.
 */
export const BUSY_PER_CLIENT_MAX = 4;
export const BUSY_MAX = 20;
export const BUSY_WINDOW_US = 10_000;
/**
 * Reads wait in one queue, and signed requests whose signature must be checked wait in another one. These limits apply to each of the two
 * queues: the largest number of requests of one client, the largest number of requests of all clients, and the largest total size.
 */
export const WAITING_PER_CLIENT_MAX = 256;
export const WAITING_MAX = 8_192;
export const WAITING_BYTES_MAX = 64 * MIB;
/** The cost of the reads that a replica answers in one turn of the event loop. Between turns, it can process votes. */
export const READS_TURN_COST = 256 * KIB;
/** How many signatures of client requests may be in the thread pool at the same time. It is small, because the same pool verifies votes. */
export const VERIFYING_MAX = 64;

/**
 * When less disk space than this is free, a replica refuses commands that add to the state (STORAGE_FULL). The configuration can change
 * this value.
 */
export const DISK_RESERVE_BYTES = 256 * MIB;

/** How many messages for later instances or regencies a replica keeps from each sender. */
export const FUTURE_MESSAGES_PER_SENDER_MAX = 512;
export const FUTURE_BYTES_PER_SENDER_MAX = 32 * MIB;
/**
 * The largest size of the messages that wait to be sent to one replica. If there are more, the replica closes the link. When the two
 * replicas are connected again, each one sends the messages that the other one still needs.
 */
export const LINK_QUEUE_BYTES_MAX = 64 * MIB;
/**
 * The largest size of the data that waits to be sent to one client. If there is more, the client reads too slowly, and the replica closes
 * its connection.
 */
export const CONNECTION_QUEUE_BYTES_MAX = 16 * MIB;
/**
 * The largest size of the data that waits to be sent to all clients. If there is more, the replica closes the connections of the clients
 * that read most slowly.
 */
export const CONNECTIONS_QUEUE_BYTES_MAX = 256 * MIB;
export const CONNECTIONS_MAX = 10_000;
/** How many connections one client may have: one for each session. */
export const CONNECTIONS_PER_CLIENT_MAX = SESSIONS_MAX;
/** How many client connections may be open that are not authenticated yet. */
export const STRANGERS_MAX = 512;
export const HANDSHAKE_MS_MAX = 5_000;
/** How these time-outs fit each other: docs/reference/limits.md, "Time-outs". A client looks at its connections this often. */
export const CLIENT_LOOK_MS = 1_000;
/** A client gives up a silent connection after this time, even if no new one can be opened. */
export const CLIENT_SILENCE_MS_MAX = 15_000;
/** A gateway closes a connection from which nothing arrives for this long, not even the answer to its ping. */
export const IDLE_CONNECTION_MS_MAX = 30_000;

/** How many clients one STOP may name. It names clients whose requests the sender could not check. */
export const STOP_CLIENTS_MAX = 64;
/** A replica remembers this many clients that must sign their requests. To remember one more, it forgets the oldest. */
export const MUST_SIGN_MAX = 4_096;

/**
 * With a HAVE, a replica names the requests for which it would vote. This is how many requests one HAVE may name, and how many of them the
 * receiver remembers for each member.
 */
export const HAVE_DIGESTS_MAX = 4_096;
/** How many unseen requests (ARCHITECTURE.md, "Glossary") may be pending, and their total size. */
export const UNSEEN_MAX = 4_096;
export const UNSEEN_BYTES_MAX = 32 * MIB;

/**
 * How large one HISTORY message may be, and how many batches it may have. With this message, a replica sends batches of its log to another
 * replica.
 */
export const HISTORY_BYTES_MAX = 4 * MIB;
export const HISTORY_BATCHES_MAX = 1_024;

/**
 * When a chunk of a state has `CHUNK_BYTES_MIN` bytes, it ends after the next key whose hash has a certain form (image.ts). So a change of
 * one entry moves the ends of only a few chunks, and the other chunks stay the same. When a chunk has `CHUNK_BYTES_TARGET` bytes, it ends
 * after any key.
 */
export const CHUNK_BYTES_MIN = 256 * KIB;
export const CHUNK_BYTES_TARGET = 1 * MIB;
/** The largest size of a chunk. A chunk that has almost `CHUNK_BYTES_TARGET` bytes can still get one more entry of any size. */
export const CHUNK_BYTES_MAX = 3 * MIB;
/** The largest number of entries in a chunk. Without this limit, reading a chunk with many small entries would take much longer. */
export const CHUNK_ENTRIES_MAX = 16_384;
export const CHUNKS_MAX = 100_000;
export const MANIFEST_BYTES_MAX = 36 * CHUNKS_MAX;
/** How many checkpoints and how many roots one OFFER may name. With this message, a replica tells another one which data it can send. */
export const OFFERED_CHECKPOINTS_MAX = 4;
export const OFFERED_ROOTS_MAX = 32;
/** How many of its own roots a replica remembers. It remembers the same number of roots of each other member. */
export const ROOTS_KEPT = 16;
/** The default for P: how many instances there are between two checkpoints of one replica. */
export const CHECKPOINT_PERIOD = 120_000;
/**
 * The replicas take their checkpoints at different instances. But once in this many periods P, all replicas compute a root at the same
 * instance, so that the roots can be compared.
 */
export const COMMON_ROOT_PERIODS = 16;
/** When the log is larger than this, the replica takes a checkpoint before the period has ended. */
export const LOG_BYTES_MAX = 1024 * MIB;

/** The highest id of a replica, and the largest length of its host name. */
export const REPLICA_ID_MAX = 65_535;
export const HOST_BYTES_MAX = 255;
/**
 * A READY names the root of a recent state. When the READY is ordered, that state may be at most this many instances old. The value is the
 * default number of instances between two checkpoints.
 */
export const READY_AGE_INSTANCES_MAX = 120_000;
/** The largest size of a batch with a RECONFIGURE. A larger batch does not change the view, so that every view link stays small. */
export const LINK_BATCH_BYTES_MAX = 8 * KIB;
export const LINK_BYTES_MAX = 16 * KIB;
/** How many view links one answer may have. The receiver asks again for the rest. */
export const LINKS_PER_ANSWER_MAX = 16;
/** The largest size of a file with a list of addresses and the view links. It has space for thousands of views. */
export const ADDRESS_FILE_BYTES_MAX = 64 * MIB;

export const STATUS_INSTANCES_MAX = 64;
export const STATUS_INTERVAL_MS = 250;

assert(VALUE_BYTES_MAX + KEY_BYTES_MAX < REQUEST_BYTES_MAX, "a put of the largest value fits a request");
assert(CLIENT_FRAME_BYTES_MAX < INTAKE_BYTES_PER_CLIENT_MAX, "the largest request of a client can be judged");
assert(REQUEST_BYTES_MAX + 64 < BATCH_BYTES_MAX, "the largest request fits a batch");
assert(BATCH_BYTES_MAX + BATCH_REQUESTS_MAX * 640 < FRAME_BYTES_MAX, "a batch with typical envelopes fits a frame");
assert(
  REQUEST_BYTES_MAX +
    TXN_KEPT_BYTES_MAX +
    RANGE_DELETED_BYTES_MAX +
    WATCH_CHANGES_MAX * 64 +
    TXN_PARTS_MAX * 32 +
    REVISION_CHANGES_MAX * 16 <
    FRAME_BYTES_MAX,
  "the changes of one transaction fit a frame, with the changes before them in the same answer",
);
assert(
  DELETED_KEYS_MAX + EARLIER_LIMITS.txnParts <= WATCH_CHANGES_MAX,
  "below level 4, each revision fits an answer to a watch",
);
assert(REVISION_CHANGES_MAX <= 0xffff, "the index of a change within its revision has two bytes");
assert(VALUE_BYTES_MAX + KEY_BYTES_MAX + CHUNK_BYTES_TARGET + 64 < CHUNK_BYTES_MAX, "the largest entry fits a chunk");
assert(SESSION_WINDOW + 64 <= RESERVED_PER_CLIENT_MAX, "a client may ask about every request of a session at once");
assert(2 * REQUEST_BYTES_MAX <= FORWARDED_BYTES_PER_CLIENT_MAX, "the largest request can be forwarded");
assert(CONNECTIONS_PER_CLIENT_MAX + STRANGERS_MAX < CONNECTIONS_MAX, "one client and strangers leave room for others");
assert(
  CONNECTION_QUEUE_BYTES_MAX < CONNECTIONS_QUEUE_BYTES_MAX,
  "one slow reader does not cost another its connection",
);
assert(CHUNK_BYTES_MAX + MANIFEST_BYTES_MAX < FRAME_BYTES_MAX, "a chunk, or a manifest, fits a frame");
assert(LINK_BATCH_BYTES_MAX + REPLICAS_MAX * 68 + 64 < LINK_BYTES_MAX, "a link with every member's vote fits");
assert(HISTORY_BYTES_MAX + BATCH_BYTES_MAX < FRAME_BYTES_MAX + 1, "a history answer with one more batch fits a frame");
