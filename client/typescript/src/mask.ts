// Secrets in the texts of a run: the name of each takes its place.
//
// Output need not be text, so the strings in this file are Latin-1, with one character per byte.
import { inspect } from "node:util";

/** Shorter texts occur by chance. */
const BYTES_MIN = 8;
/** Output without a line break is shown in pieces of this size. */
const LINE_BYTES_MAX = 64 * 1024;
/** The word before the secret part of the header `Authorization`. */
const SCHEME = /^(Bearer|Basic|Token)[ \t]+/i;

const latin1 = (data: string | Uint8Array) => Buffer.from(data).toString("latin1");

export class Mask {
  /** The longest form comes first, because it may contain a shorter one. */
  readonly #secrets: { form: string; shown: string }[] = [];
  /** The last line of the output, which has not ended. */
  #line = "";

  get isEmpty(): boolean {
    return this.#secrets.length === 0;
  }

  /** Each line of the value is a secret by itself. */
  add(name: string, value: string): void {
    const lines = value.split("\n").flatMap((line) => [line.trim(), line.trim().replace(SCHEME, "")]);
    const forms = lines.filter((line) => Buffer.byteLength(line) >= BYTES_MIN).flatMap(formsOf);
    for (const form of forms.map(latin1)) {
      if (!this.#secrets.some((known) => known.form === form)) this.#secrets.push({ form, shown: latin1(`[secret ${name}]`) });
    }
    this.#secrets.sort((one, other) => other.form.length - one.form.length);
  }

  /** A whole text without its secrets. */
  text(text: string): string {
    return this.isEmpty ? text : this.#masked(latin1(text)).toString();
  }

  /** Takes output, and returns the part that can be shown now. A secret may be split between two writes. */
  take(data: Uint8Array): Uint8Array {
    if (this.isEmpty) return data;
    this.#line += latin1(data);
    const end = this.#line.lastIndexOf("\n") + 1 || this.#cut();
    const whole = this.#line.slice(0, end);
    this.#line = this.#line.slice(end);
    return this.#masked(whole);
  }

  /** The last line as far as it has come. */
  rest(): Uint8Array {
    return this.#masked(this.#line);
  }

  /** A place in a long line that no secret lies across, whatever follows. 0 for a short line. */
  #cut(): number {
    const cut = this.#line.length - (this.#secrets[0]?.form.length ?? 0);
    if (cut <= LINE_BYTES_MAX) return 0;
    const starts = this.#secrets.map(({ form }) => this.#line.indexOf(form, cut - form.length + 1));
    return Math.min(cut, ...starts.filter((start) => start >= 0));
  }

  #masked(bytes: string): Buffer {
    return Buffer.from(this.#secrets.reduce((text, { form, shown }) => text.split(form).join(shown), bytes), "latin1");
  }
}

/** A line as it is, and as shells, JSON, URLs and `console.log` quote it. */
function formsOf(given: string): string[] {
  // The encoders of URLs throw at a lone surrogate.
  const line = given.toWellFormed();
  const json = JSON.stringify(line).slice(1, -1);
  const escape = (unit: string) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
  const jsons = [json, json.replace(/[^ -~]/g, escape), json.replace(/[<>&]/g, escape)];
  const urls = [encodeURIComponent(line), encodeURI(line), new URLSearchParams({ "": line }).toString().slice(1)];
  return [
    line, line.replaceAll("'", "'\\''"), inspect(line, { maxStringLength: null }).slice(1, -1),
    ...jsons.flatMap((form) => [form, form.replaceAll("/", "\\/")]),
    ...urls.flatMap((form) => [form, form.replaceAll("%2F", "/"), form.replace(/%../g, (code) => code.toLowerCase())]),
  ];
}
