// Connections to nodes, with a token and the TLS that follows from it.
//
// A token names the fingerprint of its cluster key, and a node sends the certificate of that key along with its own.
// A first handshake only fetches that certificate. The connection for calls then has it as its only authority, so
// Node's TLS makes the check. A token goes over no other connection, except in plain to this machine (TOKEN-2).
import * as grpc from "@grpc/grpc-js";
import { createHash, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import * as tls from "node:tls";
import { OtherCluster, Unreachable } from "./errors.js";
import { invalid } from "./refusal.js";

export interface Connection {
  /** Nodes as `host:port`, in an array or separated by commas. Default: BELFRY_ENDPOINT, or else this machine. */
  endpoints?: string | readonly string[] | undefined;
  /** Default: BELFRY_TOKEN. */
  token?: string | undefined;
  /** A file with the token, which may be replaced at any time. Default: BELFRY_TOKEN_FILE. */
  tokenFile?: string | undefined;
  /** For a JSON Web Token: fingerprints of the cluster key, or a file that `belfry key ca` made. Default: BELFRY_CA. */
  ca?: string | undefined;
}

export const CONNECTION = ["endpoints", "token", "tokenFile", "ca"] as const;

export interface Address {
  host: string;
  port: number;
  /** `host:port`. */
  text: string;
  isSecured: boolean;
}

/** The nodes and the credentials, after the environment was read. A thread can be given it. */
export interface Cluster extends Omit<Connection, "endpoints"> {
  nodes: Address[];
}

/** The credentials of one dial. */
export interface Proof {
  metadata: grpc.Metadata;
  /** Fingerprints of the cluster keys to trust, newest first. */
  keys: string[];
}

/** TCP repeats a lost SYN after a second. After two, the next node is asked. */
const CONNECT_MS = 2000;
/** The digits of a ULID, in which fingerprints are written. */
const DIGITS = "0123456789abcdefghjkmnpqrstvwxyz";
const FINGERPRINT = /^[0-9a-z]{26}$/;

const CHANNEL: grpc.ChannelOptions = {
  "grpc.use_local_subchannel_pool": 1,
  "grpc.enable_channelz": 0,
  "grpc.enable_http_proxy": 0,
  "grpc.enable_retries": 0,
  "grpc.service_config_disable_resolution": 1,
  // The default of `limits.message_bytes_max`.
  "grpc.max_receive_message_length": 16 * 1024 * 1024,
};

/** An empty variable counts as unset. */
export const variable = (name: string) => (process.env[name] === "" ? undefined : process.env[name]);

/** Options go before the environment. Throws for a wrong address or token. */
export function clusterOf(options: Connection): Cluster {
  const given = { token: options.token, tokenFile: options.tokenFile };
  const inherited = { token: variable("BELFRY_TOKEN"), tokenFile: variable("BELFRY_TOKEN_FILE") };
  const { token, tokenFile } = (given.token ?? given.tokenFile) === undefined ? inherited : given;
  const hasToken = (token ?? tokenFile) !== undefined;
  if (!hasToken && variable("BELFRY_KEY_FILE")) {
    throw invalid("token", "BELFRY_KEY_FILE is not supported: make a token with `belfry account token`");
  }
  const texts = [options.endpoints ?? variable("BELFRY_ENDPOINT") ?? "127.0.0.1:7400"].flat().join(",").split(",");
  const nodes = texts.filter((text) => text.trim()).map((text) => addressOf(text.trim(), hasToken));
  if (nodes.length === 0) throw invalid("endpoints", "name at least one node, as host:port");
  const cluster = { nodes, token, tokenFile, ca: options.ca ?? variable("BELFRY_CA") };
  proofOf(cluster);
  return cluster;
}

function addressOf(given: string, hasToken: boolean): Address {
  const [, scheme, name, port] = /^(?:(https?):\/\/)?(\[[\da-f:.]+\]|[\w.-]+):(\d+)\/?$/i.exec(given) ?? [];
  if (!name || Number(port) > 65535) throw invalid("endpoints", `"${given}" is not the address of a node: write host:port`);
  const isSecured = scheme ? scheme.toLowerCase() === "https" : hasToken;
  if (isSecured && !hasToken) throw invalid("endpoints", "https needs a token, which says which nodes to trust");
  if (hasToken && !isSecured && !/^(localhost|127(\.\d+){3}|\[::1\])$/i.test(name)) {
    throw invalid("endpoints", "a token is never sent to another host unencrypted: leave out http://");
  }
  return { host: name.replace(/[[\]]/g, ""), port: Number(port), text: `${name}:${Number(port)}`, isSecured };
}

/** Reads the credentials as they are now. */
export function proofOf({ token, tokenFile, ca }: Cluster): Proof {
  const text = (tokenFile === undefined ? token : textOf("tokenFile", tokenFile))?.trim();
  const metadata = new grpc.Metadata();
  if (text === undefined) return { metadata, keys: [] };
  const key = /^belfry_[0-9a-z]{26}_([0-9a-z]{26})$/.exec(text)?.[1];
  if (!key && !/^[\w-]+\.[\w-]+\.[\w-]+$/.test(text)) {
    throw invalid(tokenFile === undefined ? "token" : "tokenFile", "has no valid token: copy all 60 characters, from belfry_ on");
  }
  metadata.set("authorization", `Bearer ${text}`);
  return { metadata, keys: key ? [key] : keysIn(ca) };
}

function textOf(option: string, file: string): string {
  try {
    return readFileSync(file, "utf8");
  } catch (error) {
    // The error repeats the name. A JSON Web Token begins with `{"` in Base64.
    if (/belfry_[0-9a-z]{26}_|\beyJ[\w-]+\./.test(file)) {
      throw invalid(option, "must be the name of a file, but is a token: use `token` or BELFRY_TOKEN");
    }
    throw invalid(option, `cannot be read: ${(error as Error).message}`);
  }
}

function keysIn(ca?: string): string[] {
  if (ca === undefined) throw invalid("ca", "a JSON Web Token needs the fingerprint of the cluster key: set `ca` or BELFRY_CA");
  const keys = ca.split(",").map((key) => key.trim());
  if (keys.every((key) => FINGERPRINT.test(key))) return keys;
  const blocks = textOf("ca", ca).match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g);
  if (!blocks) throw invalid("ca", "the file has no certificate: `belfry key ca` prints them");
  return blocks.map((block) => fingerprintOf(new X509Certificate(block)));
}

/** The first 128 bits of the SHA-256 of the public key, as proto/trust writes them. */
function fingerprintOf(certificate: X509Certificate): string {
  const hash = createHash("sha256").update(certificate.publicKey.export({ type: "spki", format: "der" })).digest("hex");
  const digits = BigInt(`0x${hash.slice(0, 32)}`).toString(32).padStart(26, "0");
  return digits.replace(/./g, (digit) => DIGITS.charAt(parseInt(digit, 32)));
}

/** Connects to a node. Throws Unreachable or OtherCluster, and then nothing was sent. */
export async function connect(node: Address, keys: string[]): Promise<grpc.Client> {
  let [credentials, options] = [grpc.credentials.createInsecure(), CHANNEL];
  if (node.isSecured) {
    // A node without the oldest key answers with its own oldest one (TRUST-3).
    const name = `${keys.at(-1) ?? ""}.belfry.internal`;
    const context = tls.createSecureContext({ ca: await authorityOf(node, name, keys), minVersion: "TLSv1.3" });
    // The name needs no check, because only nodes have certificates of the key (TRUST-1).
    const checks = { rejectUnauthorized: true, checkServerIdentity: () => undefined };
    credentials = grpc.credentials.createFromSecureContext(context, checks);
    options = { ...CHANNEL, "grpc.ssl_target_name_override": name };
  }
  const client = new grpc.Client(`dns:${node.text}`, credentials, options);
  const [channel, deadline] = [client.getChannel(), Date.now() + CONNECT_MS];
  for (let state = channel.getConnectivityState(true); state !== grpc.connectivityState.READY; ) {
    const hasFailed = state === grpc.connectivityState.TRANSIENT_FAILURE;
    const changeOrTimeout = () => new Promise<unknown>((done) => { channel.watchConnectivityState(state, deadline, done); });
    if (hasFailed || (await changeOrTimeout())) {
      client.close();
      const hint = node.isSecured ? "" : ", or it has a cluster key and needs a token";
      throw new Unreachable(`cannot connect to ${node.text}: the node is not running${hint}`);
    }
    state = channel.getConnectivityState(true);
  }
  return client;
}

async function authorityOf({ host, port, text }: Address, servername: string, keys: string[]): Promise<string> {
  const socket = tls.connect({ host, port, servername, ALPNProtocols: ["h2"], rejectUnauthorized: false });
  try {
    await once(socket, "secureConnect", { signal: AbortSignal.timeout(CONNECT_MS) });
    const issuer = (socket.getPeerCertificate(true) as Partial<tls.DetailedPeerCertificate>).issuerCertificate;
    const authority = issuer && new X509Certificate(issuer.raw);
    if (authority && keys.includes(fingerprintOf(authority))) return authority.toString();
  } catch (error) {
    const { code = "", message } = error as NodeJS.ErrnoException;
    const cause = code.startsWith("ERR_SSL") ? "it does not use TLS, so it has no cluster key or this is not its API port"
      : code === "ABORT_ERR" ? "no answer in time" : message;
    throw new Unreachable(`cannot connect to ${text}: ${cause}`);
  } finally {
    socket.destroy();
  }
  throw new OtherCluster(`the node at ${text} belongs to a different cluster than the token`);
}

/** The wait after so many failed tries in a row: none within a round over the nodes, and longer after each round. */
export function backoff(failures: number, nodes: number, longest: number): number {
  if (failures % nodes !== 0) return 0;
  return Math.min(25 * 2 ** (failures / nodes), longest) * (1 - Math.random() / 2);
}
