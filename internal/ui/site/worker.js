// Runs the Go code of "miniswarm ui" (internal/ui/internal/engine) and hands it the page's requests.

import './wasm_exec.js';

/** What Go's wasm_exec.js and workers add to the global object. */
const scope = /** @type {any} */ (globalThis);

const pieceBytes = 1 << 20;

/** @type {(message: import('./messages.js').FromWorker) => void} */
const tell = message => scope.postMessage(message);

/** @type {Promise<(request: object) => void>} */
const engine = new Promise(resolve => scope.engineStarted = resolve);

/** @param {MessageEvent<import('./messages.js').ToWorker>} event */
scope.onmessage = async ({ data: { id, method, url, body } }) => (await engine)({
  method,
  url,
  /**
   * Returns a piece of the body, or why it cannot be read.
   * @param {number} offset
   */
  read(offset) {
    try {
      return new Uint8Array(new scope.FileReaderSync().readAsArrayBuffer(body.slice(offset, offset + pieceBytes)));
    } catch (error) {
      return String(error);
    }
  },
  /** @param {number} status @param {string} text */
  answer: (status, text) => tell({ id, status, text }),
});

/** Returns the module. It comes compressed, because a plain server would not compress it. */
async function download() {
  const response = await fetch(new URL('engine.wasm.gz', import.meta.url));
  if (!response.ok || !response.body) throw new Error(`the server returned HTTP ${response.status}`);
  const size = Number(response.headers.get('Content-Length'));
  let loaded = 0;
  const file = await new Response(response.body.pipeThrough(new TransformStream({
    transform(piece, out) {
      if (size) tell({ loaded: (loaded += piece.length) / size });
      out.enqueue(piece);
    },
  }))).blob();
  // If the server calls the file's compression an encoding, the browser has unpacked it.
  const packed = new Uint8Array(await file.slice(0, 1).arrayBuffer())[0] === 0x1f;
  const module = packed ? file.stream().pipeThrough(new scope.DecompressionStream('gzip')) : file;
  return new Response(module, { headers: { 'Content-Type': 'application/wasm' } });
}

/** The beginning of what Go has printed, which it does only when it ends. */
let lastWords = '';

async function run() {
  const { fs, process } = scope;
  const { writeSync } = fs;
  fs.writeSync = (/** @type {number} */ file, /** @type {Uint8Array} */ bytes) => {
    lastWords = (lastWords + new TextDecoder().decode(bytes)).slice(0, 2000);
    return writeSync(file, bytes);
  };
  process.cwd = () => '/browser'; // Compose wants one. There are no files in it, nor elsewhere.
  const go = new scope.Go();
  go.env = { GOGC: '400', GOMEMLIMIT: '1GiB' }; // on one thread, the page waits for each garbage collection
  const { instance } = await WebAssembly.instantiateStreaming(download(), go.importObject).catch(error => {
    throw new Error(`engine.wasm.gz cannot be loaded (${error.message})`);
  });
  await go.run(instance);
  throw new Error(/^(?:panic|fatal error): (.*)/m.exec(lastWords)?.[1] ?? 'it exited unexpectedly');
}

/** @param {unknown} error */
const fail = error => tell({ failure: error instanceof Error ? error.message : String(error) });

scope.onunhandledrejection = (/** @type {PromiseRejectionEvent} */ event) => fail(event.reason);
run().catch(fail);
