// The types of fault injection.

/** The requests that a fault affects. */
export interface FaultMatch {
  /** Kafka's name of the API, such as "Produce". */
  api?: string;
  topic?: string;
  partition?: number;
  group?: string;
  clientId?: string;
  node?: number;
  /** How many matching requests pass first. */
  skip?: number;
  /** How many requests are affected. By default, all until the fault is removed. */
  times?: number;
}

/** `error` is a name such as "NOT_ENOUGH_REPLICAS". `dropResponse` executes the request first. */
export type FaultAction = { error: string } | { delayMs: number } | { disconnect: true } | { dropResponse: true };

/** A fault that `Cluster.addFault` has injected. */
export interface Fault {
  /** Returns how many requests the fault has affected so far. */
  fired(): Promise<number>;
  remove(): Promise<void>;
}
