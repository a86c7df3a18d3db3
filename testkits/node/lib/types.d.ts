/// <reference lib="esnext.disposable" />

/** Kafka's properties of a server or a topic. */
export type Settings = Record<string, string | number | boolean>;

export interface ClusterOptions {
  /** The number of nodes, 1 by default. Topics have up to three replicas. */
  nodes?: number;
  /** The names of topics to create, or their numbers of partitions by name. */
  topics?: readonly string[] | Record<string, number>;
  /** Passwords by name, for SCRAM-SHA-256 and SCRAM-SHA-512. All clients must then log in. */
  users?: Record<string, string>;
  /** Whether the brokers and the schema registry use TLS. */
  tls?: boolean;
  /** Kafka's server properties, for all nodes. */
  properties?: Settings;
  /** A fixed address for node 1, such as `localhost:9092`. The others get the next ports. */
  listen?: string;
}

export interface TopicOptions {
  partitions?: number;
  replicas?: number;
  configs?: Settings;
}

/** A running cluster. Its nodes are numbered from 1. It carries out calls in their order. */
export interface KafkaCluster extends AsyncDisposable {
  /** The brokers as `host:port`, in the order of the nodes. */
  readonly brokers: string[];
  /** The brokers, with commas. */
  readonly bootstrapServers: string;
  /** The schema registry, which a healthy node serves. */
  readonly schemaRegistryUrl: string;
  /** With TLS, the PEM file that clients must trust. */
  readonly caFile: string | undefined;
  /** The last lines of the nodes' log. */
  readonly log: string;

  /** Creates a topic, and waits until all running nodes know its leaders. */
  createTopic(topic: string, options?: TopicOptions): Promise<void>;
  /** Returns the node that leads a partition. After `kill`, it waits for the election. */
  leader(topic: string, partition: number): Promise<number>;
  /** Shuts a node down cleanly. */
  stop(node: number): Promise<void>;
  /** Crashes a node, as SIGKILL does. */
  kill(node: number): Promise<void>;
  /** Starts a node with its data and address. A running node is stopped first. */
  restart(node: number): Promise<void>;
  /** Silently stops the traffic between a node and another node, {@link CLIENTS}, or by default all of them. */
  cut(node: number, peer?: number): Promise<void>;
  /** Delays each direction of the links that `cut` would stop. */
  slow(node: number, ms: number, peer?: number): Promise<void>;
  /** Carries out the next write, but closes its connection instead of answering. It does not work with TLS. */
  loseAnswer(): Promise<void>;
  /** Undoes `cut`, `slow` and `loseAnswer`. */
  heal(): Promise<void>;
  /** Waits up to a minute until all replicas on running nodes are in sync. */
  waitInSync(): Promise<void>;
  /** Moves the nodes' clock for retention and expiry forward. */
  advanceClock(ms: number): Promise<void>;
  /** Ends the cluster and deletes its data. The first call rejects if the process had failed. */
  close(): Promise<void>;
}

/** The peer that stands for all clients in `cut` and `slow`. */
export const CLIENTS: 0;

/** The cluster has refused a request, or its process has failed. */
export class GregorError extends Error {}

/** Starts a cluster with temporary data on free ports. It ends at `close`, or with this process. */
export function startCluster(options?: ClusterOptions): Promise<KafkaCluster>;
