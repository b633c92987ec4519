// The stacks of a live cluster with their history, and the stored images.

import { h } from './dom.js';
import { bytes, capitalized, count, dayAndTime, sentence } from './format.js';
import { isPresent, state } from './state.js';
import { link, more } from './widgets.js';

export function stacksView() {
  const { stacks } = state;
  const heading = h('h2', {}, 'Stacks');
  if (state.source.kind !== 'live') return [heading, h('p.answer', {}, 'Stack history requires a live cluster.')];
  if (typeof stacks === 'string') return [heading, h('p.dim', {}, stacks ? capitalized(stacks) : 'Loading…')];
  return [
    heading,
    !isPresent() && h('p.dim', {}, 'Showing the current state, not the selected step.'),
    stacks.stacks ? stacks.stacks.map(stackView)
      : h('p.answer', {}, "No stacks. Deploy a Compose file with 'miniswarm stack deploy'."),
    more(stacks.moreStacks),
    h('h3', {}, 'Images stored in the cluster'),
    stacks.images ? stacks.images.map(imageView)
      : h('p.dim', {}, stacks.imagesError ? sentence(`Unknown: ${stacks.imagesError}`)
        : "No images. Push one with 'miniswarm image push'."),
    more(stacks.moreImages),
  ];
}

/** @param {import('./types.js').Stack} stack */
function stackView({ name, services = [], more: rest, releases }) {
  return h('div.stack', { key: name }, h('b', {}, name),
    h('div', {}, services.flatMap((service, i) => [i > 0 && ', ', link('service', service.id, service.name)]),
      rest > 0 && ', …'),
    releases ? releases.map(releaseView)
      : h('div.dim', {}, "Its history begins with the next 'miniswarm stack deploy'."),
    releases && releases.length > 1 &&
      h('div.entry.dim', {}, `'miniswarm stack rollback ${name} NUMBER' restores a release.`));
}

/** @type {Record<string, string>} */
const stateClasses = { succeeded: 'good', failed: 'bad', deploying: 'warn', 'rolling out': 'warn', unchecked: 'warn' };

/** @param {import('./types.js').Release} release */
function releaseView({ number, time, origin, state, reason, changes = ['no changes'] }) {
  return h('div.entry', { key: number, 'data-release': number },
    h('div.title', {},
      h('span', {}, h('b', {}, `${number} `), h('span', { class: stateClasses[state] ?? 'dim' }, state),
        origin && `, ${origin}`),
      h('span.dim', {}, dayAndTime(time))),
    changes.map(change => h('div.dim', {}, change)),
    reason && h('div.bad', {}, reason));
}

/** @param {import('./types.js').KeptImage} image */
function imageView({ id, name, platforms, size, pushed, holders, managers, services, needed }) {
  return h('div.entry', { key: id, 'data-image': id },
    h('div.title', {}, h('b', {}, name || (platforms ? 'untagged' : "project files")),
      h('span', {}, bytes(size))),
    h('div.dim', {}, [id.replace('sha256:', '').slice(0, 12), ...platforms ?? [], dayAndTime(pushed)].join(' · ')),
    h('div.dim', {}, services ? `used by ${services.join(', ')}` : needed ? 'kept for a rollback' : 'unused', ' · ',
      h('span', { class: holders < managers && 'warn' }, `on ${holders} of ${count(managers, 'manager')}`)));
}
