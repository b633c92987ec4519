// How requests reach the Go code on the site: as messages to a worker. This file takes the place of page/transport.js.

export const inBrowser = true;

/** No request fails with this text, because there is no connection to lose. */
export const noResponse = 'The simulation is not responding.';

/** How long a request may take, in milliseconds, before the page says that it waits. */
const slowAfterMillis = 1000;

/** @type {Map<number, {resolve: (response: Response) => void, reject: (error: unknown) => void}>} */
const pending = new Map();
let lastID = 0;
let slowRequests = 0;
let running = false;
/** @type {Error|undefined} */
let failure;

/** @param {string} id */
const byID = id => /** @type {HTMLElement} */ (document.getElementById(id));

/** @param {string} cause */
function fail(cause) {
  if (failure) return;
  failure = new Error(`The simulation has stopped: ${cause}`);
  worker.terminate();
  for (const { reject } of pending.values()) reject(failure);
  dispatchEvent(new CustomEvent('stopped', { detail: failure.message })); // for start.js
}

function startWorker() {
  // Only a worker that is made from a blob inherits the page's Content-Security-Policy.
  const script = `import ${JSON.stringify(new URL('worker.js', import.meta.url))};`;
  const address = URL.createObjectURL(new Blob([script], { type: 'text/javascript' }));
  const { trustedTypes } = /** @type {any} */ (globalThis);
  const policy = trustedTypes?.createPolicy('worker', { createScriptURL: () => address });
  return new Worker(policy?.createScriptURL('') ?? address, { type: 'module' });
}

const worker = startWorker();
worker.onerror = (/** @type {ErrorEvent} */ event) => fail(event.message || 'its files could not be loaded');
worker.onmessage = (/** @type {MessageEvent<import('./messages.js').FromWorker>} */ { data }) => {
  if ('failure' in data) fail(data.failure);
  else if ('loaded' in data) byID('progress').setAttribute('value', String(data.loaded));
  else pending.get(data.id)?.resolve(new Response(data.text, { status: data.status }));
  running ||= 'id' in data;
};

/** @param {number} change */
function countSlow(change) {
  slowRequests += change;
  byID('working').hidden = slowRequests === 0;
}

/** @type {import('../page/types.js').Send} */
export async function send(address, { method = 'GET', body = '', signal }) {
  signal?.throwIfAborted();
  if (failure) throw failure;
  const id = ++lastID;
  const abort = () => pending.get(id)?.reject(signal?.reason);
  let slow = false;
  // A request for the timeline waits for news, and at first the cover shows that the page waits.
  const timer = address.includes('/timeline?') || !running ? 0
    : setTimeout(() => (slow = true, countSlow(1)), slowAfterMillis);
  try {
    signal?.addEventListener('abort', abort);
    /** @type {import('./messages.js').ToWorker} */
    const request = { id, method, url: `/${address}`, body: body instanceof Blob ? body : new Blob([body]) };
    worker.postMessage(request);
    return await new Promise((resolve, reject) => pending.set(id, { resolve, reject }));
  } finally {
    pending.delete(id);
    signal?.removeEventListener('abort', abort);
    clearTimeout(timer);
    if (slow) countSlow(-1);
    if (!failure) byID('cover').hidden = true;
  }
}
