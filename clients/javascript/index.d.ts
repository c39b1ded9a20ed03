// The interface of the Holdfast client.  README.md introduces it, and holdfast-api(7) describes the
// requests that it sends.

/// <reference lib="esnext.disposable" />

/**
 * A key or a value. A string is sent as UTF-8. In the strings that the client returns, a byte that
 * is not UTF-8 appears as a lone surrogate from U+DC80 to U+DCFF, which is sent as that byte again.
 */
export type Data = string | Uint8Array;
/** A `number` must be a safe integer, so that it has not been rounded. */
export type Integer = bigint | number;
/** Milliseconds, or text with units such as "30s" or "1h30m". */
export type Duration = number | string;
/** A point in the past: a revision, a time, or text such as "15m" (an age) or "now". */
export type When = Integer | Date | string;
/** The fate of a write that has failed. */
export type Outcome = "applied" | "not_applied" | "unknown";

// ---- options.  An unknown option is a TypeError.

export interface ClientOptions {
  token?: string | undefined;
  /** The time for a call, with all its pages and retries. Default: 10 seconds. */
  timeout?: Duration | undefined;
  /** Allows the token to go to other machines over plain HTTP. */
  insecureToken?: boolean | undefined;
  /** Node.js only: the file with the certificate authority of the nodes. */
  cacert?: string | undefined;
  /** Node.js only: the file with the client's certificate. */
  cert?: string | undefined;
  /** Node.js only: the file with the private key of `cert`. */
  key?: string | undefined;
}

export interface CallOptions {
  /** Rejects the call with the signal's reason. A write that was under way may still be applied. */
  signal?: AbortSignal | undefined;
  /** Replaces the client's timeout for this call. */
  timeout?: Duration | undefined;
}

export interface WriteOptions extends CallOptions {
  /** The cluster applies only one of all writes with this key: 1 to 64 visible ASCII characters. */
  idempotencyKey?: string | undefined;
}

export interface WaitOptions extends WriteOptions {
  /** How long the call may wait until it can succeed, or Infinity. The timeout begins after that. */
  wait?: Duration | undefined;
}

export interface ReadOptions extends CallOptions {
  /** Reads the keys as they were then. */
  at?: When | undefined;
  /** Like `at`, but waits for a revision that the node does not have yet. */
  revision?: Integer | undefined;
  consistency?: "linearizable" | "lease" | "stale" | undefined;
  /** Waits until the node has applied this revision. */
  minRevision?: Integer | undefined;
  /** Reads the node's own data, unless that may be older than this. */
  maxStale?: Duration | undefined;
}

export interface Filter {
  /** Selects the keys that match as a whole: `*` is any bytes but "/", and `**` is any bytes. */
  match?: Data | undefined;
  /** Lists one level. A key with the delimiter after the prefix is cut there, and is one of `prefixes`. */
  delimiter?: Data | undefined;
}

export interface Bounds {
  /** The first key of the range. */
  start?: Data | undefined;
  /** The first key after the range. */
  end?: Data | undefined;
}

export interface ListOptions extends ReadOptions, Filter, Bounds {
  /** The most keys and prefixes together. Default: all. */
  limit?: number | undefined;
  reverse?: boolean | undefined;
  /** Leaves the values empty. */
  keysOnly?: boolean | undefined;
}

export interface HistoryOptions extends CallOptions {
  /** Narrows the history of a prefix. */
  match?: Filter["match"];
  limit?: number | undefined;
  keysOnly?: boolean | undefined;
}

export interface Condition {
  /** Fails with ConditionFailedError unless the key is at this revision. 0 means that it is absent. */
  ifRevision?: Integer | undefined;
}

export interface Expiry {
  /** The key expires after this time. With "keep", it expires when it would have without this write. */
  ttl?: Duration | undefined;
  /** The key is deleted when this lease, or the lease with this id, ends. */
  lease?: Lease | string | undefined;
}

export interface CounterOptions extends Expiry {
  /** A sum below `min` or above `max` fails with OutOfRangeError, and nothing is applied. */
  min?: Integer | undefined;
  max?: Integer | undefined;
}

export interface ClaimOptions extends Expiry {
  /**
   * Leaves the job in the queue, and claims it: creates the key that is this prefix plus the job's key.
   * A pop passes over jobs that have a claim. The claim needs a `ttl` or a `lease`.
   */
  to?: Data | undefined;
  /** The value of the claim. */
  value?: Data | undefined;
}

export interface RevertOptions extends WriteOptions {
  /** Give one of `to` and `undo`. */
  to?: When | undefined;
  /** The one revision to undo. Keys that have changed since are skipped. */
  undo?: Integer | undefined;
  dryRun?: boolean | undefined;
  /** Fails with ConditionFailedError if one of the keys has changed after this revision. */
  ifUnchangedSince?: Integer | undefined;
}

export interface WatchOptions extends Bounds {
  match?: Filter["match"];
  /** The first change has all keys that exist. */
  initial?: boolean | undefined;
  /** The first revision to deliver. Default: the next one. */
  fromRevision?: Integer | undefined;
  /** The `timeline` of the watch that `fromRevision` continues, so that a rebuilt cluster is noticed. */
  timeline?: string | undefined;
  /** Each event also has the value that it replaced. */
  previous?: boolean | undefined;
  /** The watch leaves a node that has missed three heartbeats. Default: 3 seconds. */
  heartbeat?: Duration | undefined;
  /** Ends the watch, whose reader then gets the signal's reason as an exception. */
  signal?: AbortSignal | undefined;
}

/** `timeout` covers the whole load. `signal` has no effect once the mirror is loaded. */
export interface MirrorOptions extends CallOptions {
  /** How often the mirror confirms that it is current. Default: 1 second. */
  heartbeat?: Duration | undefined;
}

export interface LeaseOptions {
  /** How long the lease lasts without a renewal. Default: 15 seconds. */
  ttl?: Duration | undefined;
  /** Gives up acquiring. It has no effect on a lease or lock that has been acquired. */
  signal?: AbortSignal | undefined;
}

export interface LockOptions extends LeaseOptions {
  /**
   * Fails with LockedError if another client still has the lock after this time. Default: no limit.
   * Without a limit, the call first fails with UnavailableError if the cluster does not answer within the timeout.
   */
  wait?: Duration | undefined;
  /** How many clients may hold the lock together. The smallest limit ahead in the queue counts too. Default: 1. */
  limit?: number | undefined;
  /** What other clients see as the holder. */
  value?: Data | undefined;
}

// ---- results

export interface KeyValue {
  readonly key: string;
  readonly value: Uint8Array;
  /** The value as a string. */
  readonly text: string;
  /** The revision of the key's last change. */
  readonly revision: bigint;
  /** The id of the key's lease. It is defined if, and only if, the key expires. */
  readonly lease: string | undefined;
}

export interface Item extends KeyValue {
  readonly createRevision: bigint;
  readonly version: number;
  /** The milliseconds until the key expires. Lists, watches and stale reads do not report them. */
  readonly ttl: number | undefined;
  /** The whole time to live in milliseconds. Only `Client.get` and `Client.list` report it. */
  readonly leaseTtl: number | undefined;
}

export interface Listing {
  readonly items: Item[];
  /** With a delimiter: the beginnings of the deeper keys. */
  readonly prefixes: string[];
  /** The revision that all items show. */
  readonly revision: bigint;
  /** True if a limit has cut the list short. */
  readonly more: boolean;
}

/** A key that a pop has taken. */
export interface Job extends Item {
  /** The key that a pop with `to` has created, and its revision. */
  readonly claim: { readonly key: string; readonly revision: bigint } | undefined;
}

export interface ClaimedJob extends Job {
  readonly claim: NonNullable<Job["claim"]>;
}

export interface WriteResult {
  readonly type: "set" | "touch" | "append";
  readonly key: string;
  readonly revision: bigint;
  readonly version: number;
  readonly created: boolean;
  /** The milliseconds until the key expires, if the node reports them. */
  readonly ttl: number | undefined;
}
export interface AddResult extends Omit<WriteResult, "type"> {
  readonly type: "add";
  readonly value: bigint;
}
export interface GetResult {
  readonly type: "get";
  readonly item: Item | undefined;
}
export interface PopResult {
  readonly type: "pop";
  readonly item: Job | undefined;
}
export interface DeleteResult {
  readonly type: "delete" | "delete_prefix";
  readonly deleted: number;
}
export interface ListResult extends Listing {
  readonly type: "list";
}
export type Result = WriteResult | AddResult | GetResult | PopResult | DeleteResult | ListResult;

export interface TxnResult<Results = Result[]> {
  /** True if the comparisons held. Always true for a batch. */
  readonly succeeded: boolean;
  readonly revision: bigint;
  /** One result for each operation that was applied. */
  readonly results: Results;
}

/** A put or a delete in the history. The value of a delete is empty. */
export interface PastChange extends KeyValue {
  readonly type: "put" | "delete";
  /** True if the key was deleted because its time to live or its lease ran out. */
  readonly expired: boolean;
  /** Undefined if the change predates an import from etcd. */
  readonly time: Date | undefined;
  /** The identity that made the change. Undefined if the key has expired, or the author is unknown. */
  readonly by: string | undefined;
}

/** What a revert did, or would do. */
export interface Reverted {
  readonly revision: bigint;
  readonly to: bigint;
  readonly put: number;
  readonly deleted: number;
  /** Keys that have or had a lease or a time to live are skipped, and by an undo those that have changed since. */
  readonly skipped: number;
  /** The first keys for each action. */
  readonly keys: Array<{ readonly action: "put" | "delete" | "skip"; readonly key: string }>;
}

/** A put or a delete that a watch has seen. The value of a delete is empty. */
export interface WatchEvent extends Item {
  readonly type: "put" | "delete";
  /** The value that was replaced or deleted, if the watch asks for it. */
  readonly previous: Uint8Array | undefined;
  /** True if the key was deleted because its time to live or its lease ran out. */
  readonly expired: boolean;
}

/** All watched events of one revision; or, if `initial`, all keys that existed at that revision. */
export interface Change {
  readonly revision: bigint;
  readonly events: WatchEvent[];
  readonly initial: boolean;
}

// ---- operations and comparisons, for `Client.batch` and `Client.txn`

/** An operation in the JSON form of holdfast-api(7). `R` is the type of its result. */
export interface Operation<R extends Result = Result> {
  readonly type: string;
  /** Never set. It only carries the type of the result. */
  readonly resultType?: R;
}
export type ResultsOf<Operations extends readonly Operation[]> = {
  -readonly [I in keyof Operations]: Operations[I] extends Operation<infer R> ? R : never;
};

/** A comparison in the JSON form of holdfast-api(7). */
export type Comparison = Readonly<Record<string, unknown>>;
/** A bare operand means "equal". */
export type Relation<T> = T | { eq?: T; ne?: T; lt?: T; lte?: T; gt?: T; gte?: T };

/** What must hold for a key. At least one test is needed, and none may be undefined. */
export interface Tests {
  /** Applies the tests to each key that begins with the given one. */
  prefix?: boolean;
  exists?: boolean;
  /** Whether the key has a lease or a time to live. */
  leased?: boolean;
  value?: Relation<Data>;
  revision?: Relation<Integer>;
  createRevision?: Relation<Integer>;
  version?: Relation<Integer>;
  /** The value as an integer. An absent key counts as 0. */
  number?: Relation<Integer>;
  /** The number of keys that begin with the given one. */
  count?: Relation<Integer>;
}

export interface Transaction<Then = Iterable<Operation>, Else = Iterable<Operation>> {
  if?: Iterable<Comparison> | undefined;
  then?: Then | undefined;
  else?: Else | undefined;
}
/** Test `succeeded` to get the types of that branch's results. */
export type BranchResult<Then extends readonly Operation[], Else extends readonly Operation[]> =
  | (TxnResult<ResultsOf<Then>> & { readonly succeeded: true })
  | (TxnResult<ResultsOf<Else>> & { readonly succeeded: false });

/** Builds operations, which work like the methods of `Client`. Conditions are for batches only. */
export const op: {
  compare(key: Data, tests: Tests): Comparison;
  put(key: Data, value: Data, options?: Condition & Expiry): Operation<WriteResult>;
  /** If the key is absent, the whole request fails. */
  touch(key: Data, ttl: Duration, options?: Condition): Operation<WriteResult>;
  /** Reads a key, with the effects of the operations before it. */
  get(key: Data): Operation<GetResult>;
  delete(key: Data, options?: Condition): Operation<DeleteResult>;
  deletePrefix(prefix: Data): Operation<DeleteResult>;
  deleteAll(): Operation<DeleteResult>;
  add(key: Data, by?: Integer, options?: CounterOptions): Operation<AddResult>;
  append(prefix: Data, value: Data, options?: Expiry): Operation<WriteResult>;
  pop(prefix: Data, options?: ClaimOptions): Operation<PopResult>;
  /** Reads up to 1,000 keys. */
  list(prefix: Data, options?: Filter & { limit?: number | undefined }): Operation<ListResult>;
};

// ---- watches, leases and locks

/** Delivers each revision whole, once and in order. Leaving a `for await` loop closes the watch. */
export interface Watch extends AsyncIterableIterator<Change> {
  /** Names the history that the revisions belong to. Save it with a revision to resume later. */
  readonly timeline: string | undefined;
  /** The next change, or undefined after `timeout` or once the watch is closed. No change is lost. */
  poll(timeout: Duration): Promise<Change | undefined>;
  /** Ends the watch, also for a reader that is waiting. */
  close(): void;
  [Symbol.dispose](): void;
}

/** The keys under a prefix as of one revision, sorted. It never changes. */
export interface Snapshot extends ReadonlyMap<string, Item> {
  readonly revision: bigint;
  get(key: Data): Item | undefined;
  has(key: Data): boolean;
}

/**
 * The keys under a prefix, which a watch keeps current. Each read, and each iteration, shows one whole revision.
 * After a permanent failure, such as a revoked token, every read and every wait throws its error.
 */
export interface Mirror extends ReadonlyMap<string, Item> {
  readonly revision: bigint;
  /** The mirror has every write that was acknowledged more than this many milliseconds ago. */
  readonly age: number;
  get(key: Data): Item | undefined;
  has(key: Data): boolean;
  /** The present content, for reading keys of one revision across an `await`. Nothing is copied. */
  snapshot(): Snapshot;
  /** A snapshot at this revision or later. Rejects with UnavailableError after `timeout`, by default the mirror's. */
  waitRevision(revision: Integer, options?: CallOptions): Promise<Snapshot>;
  /**
   * The latest snapshot, once a key has changed or the mirror was loaded again after `since`.
   * Undefined after `timeout`, which has no limit by default, or if the mirror is closed.
   */
  waitChange(since: Snapshot, options?: CallOptions): Promise<Snapshot | undefined>;
  /** Ends the watch. Reads then throw, but earlier snapshots stay usable. */
  close(): void;
  [Symbol.dispose](): void;
}

/** A lease that the client renews in the background. */
export interface Lease {
  readonly id: string;
  /** In milliseconds. */
  readonly ttl: number;
  /** True while the time that the cluster has promised is running. Once false, it stays false. */
  readonly held: boolean;
  /** Aborts with a LeaseLostError when the lease is lost or released. */
  readonly signal: AbortSignal;
  /** Throws LeaseLostError unless the lease is held. */
  check(): void;
  /**
   * Ends the lease and deletes its keys. Resolves to false if no node has answered. The client then keeps trying in
   * the background until it is closed, and another call tells whether that has worked.
   */
  release(): Promise<boolean>;
  /** Releases the lease, and rejects with LeaseLostError if it was lost before. */
  [Symbol.asyncDispose](): Promise<void>;
}

export interface Lock extends Lease {
  /** The key that stands for the lock. */
  readonly key: string;
  /** The fencing token, which is larger for each later holder. It is the create revision of `key`. */
  readonly token: bigint;
}

/** A client that holds a lock, or waits for it. */
export interface LockEntry {
  readonly value: Uint8Array;
  /** The value as text. */
  readonly text: string;
  /** The fencing token that it has, or will get. */
  readonly token: bigint;
  /** How many holders its client allows. */
  readonly limit: number;
  /** Undefined for a waiter. */
  readonly lease: string | undefined;
}

/** The first 1,000 entries of a lock's queue, oldest first. A free lock has no holders. */
export interface LockState {
  holders: LockEntry[];
  waiters: LockEntry[];
}

// ---- the client

export class Client {
  /**
   * Connects on first use. `endpoints` names the nodes to use, as in "https://db1:8001,db2,db3".
   * In Node.js, the defaults come from the same environment variables as for holdfast(1).
   */
  constructor(endpoints?: string | readonly string[], options?: ClientOptions);

  /** Resolves to undefined if the key is absent. */
  get(key: Data, options?: ReadOptions): Promise<Item | undefined>;
  /** Sets a key, and resolves to its new revision. */
  put(key: Data, value: Data, options?: WriteOptions & Condition & Expiry): Promise<bigint>;
  /** Lets a key expire `ttl` from now. Resolves to false if the key is absent. */
  touch(key: Data, ttl: Duration, options?: WriteOptions & Condition): Promise<boolean>;
  /** Resolves to false if the key was absent. */
  delete(key: Data, options?: WriteOptions & Condition): Promise<boolean>;
  /** Deletes all keys under a prefix, which must not be empty. Resolves to their number. */
  deletePrefix(prefix: Data, options?: WriteOptions): Promise<number>;
  /** Deletes every key. Resolves to their number. */
  deleteAll(options?: WriteOptions): Promise<number>;

  /** Adds to a decimal 64-bit integer (by default 1), and resolves to the sum. An absent key counts as 0. */
  add(key: Data, by?: Integer, options?: WriteOptions & CounterOptions): Promise<bigint>;
  /** Creates the next key of a queue, and resolves to its name. A queue's prefix must end in a separator, such as "/". */
  append(prefix: Data, value: Data, options?: WriteOptions & Expiry): Promise<string>;
  /** Claims the first free key of a queue. Resolves to undefined if there is none within `wait`. */
  pop(prefix: Data, options: WaitOptions & ClaimOptions & { to: Data }): Promise<ClaimedJob | undefined>;
  /** Deletes the first key of a queue. Resolves to undefined if there is none within `wait`. */
  pop(prefix: Data, options?: WaitOptions & ClaimOptions): Promise<Job | undefined>;

  /** The keys of a range at one revision, from as many pages as it takes. */
  list(prefix?: Data, options?: ListOptions): Promise<Listing>;
  /** The number of keys and prefixes that `list` would return. */
  count(prefix?: Data, options?: ReadOptions & Filter & Bounds): Promise<number>;
  /** The changes of a key or of a prefix, newest first. */
  history(keys: Data | { prefix: Data }, options?: HistoryOptions): Promise<PastChange[]>;
  /** Makes keys what they were at `to`, or before `undo`, as one new revision. A prefix must not be empty. */
  revert(keys: Data | { prefix: Data } | { allKeys: true }, options: RevertOptions): Promise<Reverted>;
  /** Forgets what was replaced or deleted up to `to`. Resolves to the oldest revision that is left. */
  compact(to: When, options?: CallOptions & { dryRun?: boolean | undefined }): Promise<bigint>;

  /** Applies operations in order, all or none. With `wait`, as soon as each of its pops finds a key. */
  batch<Operations extends readonly Operation[]>(
    operations: readonly [...Operations],
    options?: WaitOptions,
  ): Promise<TxnResult<ResultsOf<Operations>>>;
  /**
   * Atomically applies `then` if all comparisons hold, and otherwise `else`. With `wait`, it applies
   * `then` as soon as they hold, and `else` when the time is up.
   */
  txn<Then extends readonly Operation[] = [], Else extends readonly Operation[] = []>(
    transaction: Transaction<readonly [...Then], readonly [...Else]>,
    options?: WaitOptions,
  ): Promise<BranchResult<Then, Else>>;
  txn(transaction: Transaction, options?: WaitOptions): Promise<TxnResult>;

  /** Watches a prefix, or one key. Resolves once the watch has begun, so it sees every later write. */
  watch(keys?: Data | { key: Data }, options?: WatchOptions): Promise<Watch>;
  /** Loads the keys under a prefix into a map that a watch keeps current. */
  mirror(prefix: Data, options?: MirrorOptions): Promise<Mirror>;

  /** Acquires a lease. End it with `release`, or declare it with `await using`. */
  lease(options?: LeaseOptions): Promise<Lease>;
  /** Acquires a lock. End it with `release`, or declare it with `await using`. */
  lock(name: string, options?: LockOptions): Promise<Lock>;
  /** The holders and waiters of a lock. Its `limit` is needed only until an upgrade from 0.2.0 is finalized. */
  lockState(name: string, options?: CallOptions & { limit?: number | undefined }): Promise<LockState>;
  /** Holds a lease while `work` runs. Rejects with LeaseLostError if the lease was lost meanwhile. */
  withLease<T>(options: LeaseOptions, work: (lease: Lease) => T | Promise<T>): Promise<T>;
  /** Holds a lock while `work` runs. Rejects with LeaseLostError if the lock was lost meanwhile. */
  withLock<T>(name: string, options: LockOptions, work: (lock: Lock) => T | Promise<T>): Promise<T>;

  /**
   * Shrinks the files of one node, by default within an hour. To choose the node, make it the only
   * endpoint of a client.
   */
  defrag(options?: CallOptions): Promise<{ name: string; bytesBefore: number; bytesAfter: number }>;
  /** Reports that a backup was verified and stored. The cluster records the time. */
  backupVerified(options?: CallOptions): Promise<void>;
  /**
   * Sends any other request of holdfast-api(7). Resolves to its JSON, in which an integer is a bigint
   * if a number would round it, or else to its bytes. A write with an unknown outcome is not repeated.
   */
  request(
    method: "GET" | "PUT" | "POST" | "DELETE",
    path: string,
    options?: CallOptions & {
      query?: Record<string, Data | Integer | boolean | undefined> | undefined;
      body?: Record<string, unknown> | Uint8Array | undefined;
    },
  ): Promise<any>;

  /** Closes the connections. Requests fail, watches end, and leases are no longer renewed. */
  close(): void;
  [Symbol.dispose](): void;
}

// ---- errors.  Invalid arguments are a TypeError or a RangeError instead, and nothing is sent.

/** An error object of holdfast-api(7). */
export interface ErrorDetails {
  code: string;
  message?: string;
  hint?: string;
  outcome?: Outcome;
  [member: string]: any;
}

/** A request has failed. */
export class HoldfastError extends Error {
  constructor(details: ErrorDetails, status?: number);
  /** A stable name: one of holdfast-api(7), or "unreachable", "tls" or "closed". */
  readonly code: string;
  readonly hint: string;
  readonly outcome: Outcome;
  /** The HTTP status, or 0 if there was none. */
  readonly status: number;
  /** The node's whole error object. */
  readonly details: ErrorDetails;
}
/** No node could serve the request within the timeout. */
export class UnavailableError extends HoldfastError {}
/** A key is not at the revision that the write demands. */
export class ConditionFailedError extends HoldfastError {
  /** The key's revision, or 0 if it is absent. */
  readonly revision: bigint | undefined;
}
/** A sum is beyond its bounds or beyond 64 bits, or a revision does not exist yet. */
export class OutOfRangeError extends HoldfastError {
  /** The milliseconds until the counter expires, if it does. */
  readonly ttl: number | undefined;
}
/** The revision is older than the history, or the cluster was restored or rebuilt. */
export class CompactedError extends HoldfastError {
  readonly oldestRevision: bigint | undefined;
}
/** Another client has the lock. */
export class LockedError extends HoldfastError {
  /** The value of the holder. */
  readonly holder: string | undefined;
}
/** The lease or lock has ended, or could not be renewed in time. */
export class LeaseLostError extends HoldfastError {}
