// The way of a request: the reader chooses an address, and arrows on the map lead to a replica and back.

import { byID, h, render } from './dom.js';
import { mappedStep, set, state } from './state.js';
import { button } from './widgets.js';

/** @typedef {import('./types.js').Way} Way */

/** The one address that is not a node's. */
const balancer = 'load balancer';
/** How far the arrows of request and reply are from the middle of a box, in pixels. */
const lane = 8;

/** Returns the way of the latest request. Each address uses its ways in turn. */
function latestWay() {
  const address = state.sentTo.at(-1);
  const ways = mappedStep()?.entries?.find(({ name }) => name === address)?.ways;
  return ways?.[(state.sentTo.filter(name => name === address).length - 1) % ways.length];
}

/** Returns the boxes outside the cluster that the latest request has passed. */
const outside = () => state.sentTo.at(-1) === balancer ? ['client', balancer] : ['client'];

/** @param {Way} way */
function describe({ there, back = [], task }) {
  const request = [...outside(), ...there].join(' → ');
  if (!task) return `${request}. No reply.`;
  return `${request}, where ${task} answers. Reply: ${[...back, ...outside().reverse()].join(' → ')}.`;
}

export function requestView() {
  const [entries, way] = [mappedStep()?.entries, latestWay()];
  return entries && [
    h('div.actions.choices', { key: 'send', role: 'group', 'aria-label': 'Send a request' },
      h('span', {}, 'Send a request to'),
      entries.map(({ name }) => button(name, () => set({ sentTo: [...state.sentTo, name] }),
        { 'aria-pressed': name === state.sentTo.at(-1) }))),
    h('p', { id: 'request', role: 'status', class: way && !way.task && 'bad' },
      way && `Request ${state.sentTo.length}: ${describe(way)}`),
  ];
}

/** Shows the boxes outside the cluster. */
export function sendersView() {
  const entries = mappedStep()?.entries;
  const names = entries?.some(({ name }) => name === balancer) ? ['client', balancer] : ['client'];
  return entries && h('div.senders', { key: 'senders' }, names.map(name => h('span', { 'data-sender': name }, name)));
}

export const wayLegend = () => h('div.legend.arrows', { key: 'legend' },
  h('span', {}, h('i.there'), 'request'), h('span', {}, h('i.back'), 'reply'));

/** @param {Element} element */
function boxOf(element) {
  const [box, origin] = [element.getBoundingClientRect(), byID('way').getBoundingClientRect()];
  return new DOMRect(box.x - origin.x, box.y - origin.y, box.width, box.height);
}

/** @param {string} name */
const elementOf = name => [...document.querySelectorAll('[data-sender], [data-hostname]')]
  .find(e => e.getAttribute('data-sender') === name || e.getAttribute('data-hostname') === name);

/** @param {DOMRect} box */
const middle = box => box.x + box.width / 2;

/**
 * Returns an arrow between two boxes. Between nodes, which stand in one row, it passes below them.
 * @param {string} from @param {string} to @param {'there'|'back'|'lost'} kind
 */
function arrow(from, to, kind) {
  const [start, end] = [elementOf(from), elementOf(to)];
  if (!start || !end) return null;
  const [a, b] = [boxOf(start), boxOf(end)];
  const [isTunnel, isDown] = [a.y === b.y, a.y < b.y];
  // Request and reply each keep to their right, so they never cross.
  const rightward = Math.sign(middle(b) - middle(a));
  const [leavesDown, arrivesDown] = [isTunnel || isDown, isDown];
  const [x1, x2] = [middle(a) + (leavesDown ? -lane : lane), middle(b) + (arrivesDown ? -lane : lane)];
  const [y1, y2] = [leavesDown ? a.bottom : a.y, arrivesDown ? b.y : b.bottom];
  const bend = (isTunnel ? y1 + 28 : (y1 + y2) / 2) + rightward * lane;
  const head = kind === 'lost' ? 'm-6 -6l12 12m0 -12l-12 12' : isDown ? 'm-5 -7l5 7l5 -7' : 'm-5 7l5 -7l5 7';
  return [
    h('path.line', { class: kind, 'data-from': from, 'data-to': to, d: `M${x1} ${y1}V${bend}H${x2}V${y2}` }),
    h('path', { class: kind, d: `M${x2} ${y2}${head}` }),
    isTunnel && kind === 'there' && h('text', { x: (x1 + x2) / 2, y: y1 + 32 }, 'VXLAN'),
  ];
}

/** @param {Element|null|undefined} element */
function outline(element) {
  if (!element) return null;
  const { x, y, width, height } = boxOf(element);
  return h('path.there', { d: `M${x - 2} ${y - 2}h${width + 4}v${height + 4}h${-width - 4}z` });
}

/** Draws the latest request over the map. */
export function drawWay() {
  const way = latestWay();
  if (!way) return render(byID('way'));
  const there = [...outside(), ...way.there];
  const back = way.back ? [...way.back, ...outside().reverse()] : [];
  const table = [...elementOf(way.there[0])?.querySelectorAll('.note li') ?? []];
  render(byID('way'),
    ...there.slice(1).map((to, i) => arrow(there[i], to, way.task ? 'there' : 'lost')),
    ...back.slice(1).map((to, i) => arrow(back[i], to, 'back')),
    outline(table.find(item => item.textContent === way.task)),
    outline(document.getElementById(`task-${way.taskID}`)));
}
