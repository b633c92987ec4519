// Requests to the Go code.

import { send } from './transport.js';

/**
 * @param {string} path
 * @param {Record<string, string|number>} [query]
 * @param {import('./types.js').SendOptions} [options]
 * @returns {Promise<any>}
 */
export async function get(path, query = {}, options = {}) {
  const parameters = new URLSearchParams(Object.entries(query).map(([name, value]) => [name, String(value)]));
  const response = await send(`api/${path}?${parameters}`, options);
  if (!response.ok) throw new Error((await response.text()).trim());
  return response.json();
}

/**
 * @param {string} path
 * @param {Record<string, string|number>} query
 * @param {object} [body]
 * @param {AbortSignal} [signal]
 */
export const post = (path, query, body = {}, signal) =>
  get(path, query, { method: 'POST', body: body instanceof Blob ? body : JSON.stringify(body), signal });

/** @param {unknown} error */
export const messageOf = error => error instanceof Error ? error.message : String(error);
