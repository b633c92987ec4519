// Numbers and times as people read them.

const fractions = new Intl.NumberFormat('en', { maximumFractionDigits: 2 });
const integers = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });

/** @param {number} n */
export const number = n => (n < 100 ? fractions : integers).format(n);

/** @param {number} n */
export const whole = n => integers.format(n);

/** @param {number} n */
export const millis = n =>
  n >= 1000 ? `${(n / 1000).toFixed(1)} s` : `${n >= 10 ? whole(n) : number(+n.toFixed(1))} ms`;

/** @param {number} n @param {string} noun */
export const count = (n, noun) => `${number(n)} ${noun}${n === 1 ? '' : 's'}`;

/** @param {number} nanoCPUs */
export const cpus = nanoCPUs => number(nanoCPUs / 1e9);

/** @param {number} bytes */
export const gibibytes = bytes => number(bytes / 2 ** 30);

const sizes = new Intl.NumberFormat('en', { maximumFractionDigits: 1 });

/** @param {number} n */
export function bytes(n) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, n)) / 10));
  return `${sizes.format(n / 1024 ** power)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}

const clockTimes = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' });

/** @param {number} time In Unix milliseconds. */
export const timeOfDay = time => clockTimes.format(time);

const dates = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium', timeStyle: 'short' });

/** @param {number} time In Unix milliseconds. */
export const dayAndTime = time => dates.format(time);

/** @param {number} part @param {number} whole */
export const percent = (part, whole) => `${whole > 0 ? Math.min(100, 100 * part / whole).toFixed(1) : 0}%`;

/**
 * Returns minutes, seconds and tenths.
 * @param {number} milliseconds
 */
export function elapsed(milliseconds) {
  const tenths = Math.round(milliseconds / 100);
  return `${Math.floor(tenths / 600)}:${(tenths % 600 / 10).toFixed(1).padStart(4, '0')}`;
}

/**
 * Ends a text with a full stop. Its first word may be a name, so that stays as it is.
 * @param {string} text
 */
export const sentence = text => /[.?!]$/.test(text) ? text : `${text}.`;

/**
 * Makes a sentence of a text that does not begin with a name.
 * @param {string} text
 */
export const capitalized = text => sentence(text.replace(/^[a-z](?=[a-z]* )/, letter => letter.toUpperCase()));
