// The certificates of a service's domains.

import { h } from './dom.js';
import { sentence } from './format.js';
import { isPresent, state } from './state.js';

/** @type {Record<string, string>} */
const colors = { valid: 'good', pending: 'dim', 'at-risk': 'warn' };

/**
 * Returns the certificates with a heading, or nothing if there are none. Only the present has them.
 * @param {string} serviceID
 */
export function certificateSection(serviceID) {
  const certificates = isPresent() && state.load?.certificates?.[serviceID];
  return certificates && h('section', { key: 'certificates', id: 'certificates' },
    h('h3', {}, 'Certificates'),
    certificates.map(c => h('p', { key: c.name },
      h('b', {}, c.name), ' ', h('span', { class: colors[c.state] ?? 'bad' }, c.state),
      c.expires && h('span.dim', {}, ` · issued by ${c.issuer}, expires ${c.expires}`),
      c.says && [h('br', {}), sentence(c.says), ' ', h('span.dim', {}, c.cure)])));
}
