// How requests reach "miniswarm ui". Addresses are relative, so each has the secret of the page's own address.
// "make site" replaces this file with site/transport.js.

/** Whether the Go code runs in the browser. */
export const inBrowser = /** @type {boolean} */ (false);

export const noResponse = 'miniswarm ui is not responding. The page reconnects by itself. If miniswarm ui has ended, ' +
  'start it again and open the URL that it prints.';

/** How long a request may take, in milliseconds. Only the upload of a recording has no limit. */
const requestLimit = 45_000;

/** @type {import('./types.js').Send} */
export async function send(address, options) {
  const limit = new AbortController();
  const timer = options.body instanceof File ? 0 : setTimeout(() => limit.abort(), requestLimit);
  const signal = /** @type {any} */ (AbortSignal).any([limit.signal, options.signal ?? limit.signal]);
  try {
    // With a cache, a tab's request would wait for the same request of another tab.
    return await fetch(address, { ...options, signal, cache: 'no-store' });
  } catch {
    throw new Error(noResponse);
  } finally {
    clearTimeout(timer);
  }
}
