// Requests to the server. Addresses are relative, so each has the secret of the page's own address.

/**
 * @param {string} path
 * @param {Record<string, string|number>} [query]
 * @param {RequestInit} [options]
 * @returns {Promise<any>}
 */
export async function get(path, query = {}, options = {}) {
  const parameters = new URLSearchParams(Object.entries(query).map(([name, value]) => [name, String(value)]));
  const response = await fetch(`api/${path}?${parameters}`, options).catch(() => {
    throw new Error('miniswarm ui does not answer. Start it again and open the address that it prints.');
  });
  if (!response.ok) throw new Error((await response.text()).trim());
  return response.json();
}

/** @param {string} path @param {Record<string, string|number>} query @param {object} [body] */
export const post = (path, query, body = {}) =>
  get(path, query, { method: 'POST', body: body instanceof Blob ? body : JSON.stringify(body) });

/** @param {unknown} error */
export const messageOf = error => error instanceof Error ? error.message : String(error);
