// The volumes of the cluster, of a node or of a service, with their copies and transfers.

import { h } from './dom.js';
import { state } from './state.js';
import { link, more } from './widgets.js';

/** @typedef {import('./types.js').Volume} Volume */

export function volumesView() {
  const { volumes } = state;
  if (!volumes) return [h('p.dim', {}, 'Loading…')];
  return [
    h('h2', {}, 'Volumes'),
    !volumes.volumes && h('p.answer', {}, 'No node reports a named volume.'),
    volumeList(volumes),
    volumes.unknown && h('p.dim', {}, 'Nodes with an older miniswarm do not report their volumes, so only those of ',
      `their tasks are listed: ${volumes.unknown.join(', ')}.`),
  ];
}

/**
 * Returns the volumes with a heading, or nothing if there are none.
 * @param {import('./types.js').Volumes} volumes
 */
export const volumeSection = volumes => volumes.volumes && h('section', { key: 'volumes' },
  h('h3', {}, 'Volumes'), volumeList(volumes));

/** @param {import('./types.js').Volumes} all */
function volumeList({ volumes = [], more: rest }) {
  const names = [...new Set(volumes.map(volume => volume.name))];
  return [
    ...names.map(name => h('div.volume', { key: name }, h('b', {}, name),
      volumes.filter(volume => volume.name === name).map(placeView))),
    more(rest),
  ];
}

/** @param {Volume} volume */
function placeView({ state, node, doubt, size, free, status, error, troubled, busy, services = [], containers = [] }) {
  const users = [
    ...services.map(({ id, name }) => link('service', id, name)), ...containers.map(name => `container ${name}`),
  ];
  return h('div.place', { key: `${node.id} ${state}`, 'data-state': state },
    h('span', {}, doubt === 'removed' ? node.name : link('node', node.id, node.name),
      doubt && h('span.bad', {}, ` (${doubt})`)),
    h('span', {}, size),
    h('span', { class: troubled ? 'bad' : busy ? 'warn' : 'dim' }, status,
      users.length > 0 ? [', used by ', ...users.flatMap((user, i) => [i > 0 && ', ', user])]
        : state === 'current' && ', unused'),
    h('span.dim', {}, free && `${free} free`),
    error && h('span.bad.wide', {}, error));
}
