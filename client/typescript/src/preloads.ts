// The preloads in NODE_OPTIONS, which Node.js runs again in each thread. One that opens a port fails the second time.

/** Node.js splits the variable at spaces outside double quotes. Inside them a backslash escapes. */
const WORD = /(?:[^ "]|"(?:[^"\\]|\\.)*")+/gs;
const PRELOAD = /^(?:-r|--require|--import|--loader|--experimental[-_]loader)(=|$)/;
/** Under Yarn's Plug'n'Play only this preload can find the files of a package. */
const YARN = /\.pnp\.c?js$/;

/** The value of NODE_OPTIONS without its preloads, except for Yarn's. All other words stay as they are written. */
export function withoutPreloads(options: string): string {
  const words: string[] = options.match(WORD) ?? [];
  const unquoted = (word = "") => word.replaceAll('"', "");
  const kept: string[] = [];
  while (words.length > 0) {
    const preload = PRELOAD.exec(unquoted(words[0]));
    const flag = words.splice(0, preload?.[1] === "" ? 2 : 1);
    if (!preload || YARN.test(unquoted(flag.at(-1)))) kept.push(...flag);
  }
  return kept.join(" ");
}

/**
 * Calls `start` while NODE_OPTIONS has this value. The `env` of a Worker cannot do that: Node.js then refuses the flags that
 * hold for the whole process, such as `--use-openssl-ca`.
 */
export function withNodeOptions<T>(options: string, start: () => T): T {
  const former = process.env.NODE_OPTIONS;
  if (former === undefined) return start();
  process.env.NODE_OPTIONS = options;
  try {
    return start();
  } finally {
    process.env.NODE_OPTIONS = former;
  }
}
