// Shows where a replica comes from: a copy of its tile flies from the old node to the new one. The copies are outside
// the cards, so that no card is painted again for them.

import { byID } from './dom.js';

/** @typedef {import('./types.js').ClusterMap} ClusterMap */

/** More moving tasks than this cannot be followed by eye. */
const maxAnimations = 24;

/**
 * Returns the tasks whose replica was on another node before.
 * @param {ClusterMap} before
 * @param {ClusterMap} after
 */
export function findMoves(before, after) {
  if (before === after || matchMedia('(prefers-reduced-motion: reduce)').matches) return [];
  const oldNodes = new Map(before.nodes?.map(node => [node.id, node]));
  /** @type {Map<string, {id: string, node: string}>} */
  const arrivals = new Map();
  for (const node of after.nodes ?? []) {
    const old = oldNodes.get(node.id);
    if (node.tasks === old?.tasks) continue;
    const known = new Set(old?.tasks?.map(task => task.id));
    for (const { id, name } of node.tasks ?? []) if (!known.has(id)) arrivals.set(name, { id, node: node.id });
  }
  const moves = [];
  for (const node of [...oldNodes.values(), { id: '', tasks: before.waiting }]) {
    if (arrivals.size === 0) break;
    for (const task of node.tasks ?? []) {
      const to = arrivals.get(task.name);
      if (!to || to.node === node.id) continue;
      arrivals.delete(task.name);
      moves.push({ id: to.id, from: boxOf(byID(`task-${task.id}`)) });
      if (moves.length === maxAnimations) return moves;
    }
  }
  return moves;
}

/**
 * Returns the position of a tile on the map, which scrolling does not change.
 * @param {Element} tile
 */
function boxOf(tile) {
  const [box, origin] = [tile.getBoundingClientRect(), byID('moves').getBoundingClientRect()];
  return new DOMRect(box.x - origin.x, box.y - origin.y, box.width, box.height);
}

/** @param {{id: string, from: DOMRect}[]} moves */
export async function animate(moves) {
  if (moves.length === 0) return;
  // This frame draws the map, and the next one the other parts of the page.
  await new Promise(requestAnimationFrame);
  await new Promise(requestAnimationFrame);
  const flights = moves.flatMap(({ id, from }) => {
    const tile = document.getElementById(`task-${id}`);
    return tile ? [{ tile, from, to: boxOf(tile) }] : [];
  });
  byID('moves').className = document.getElementById('nodes')?.className ?? '';
  for (const { tile, from, to } of flights) {
    const copy = document.createElement('span');
    copy.className = tile.className;
    Object.assign(copy.dataset, tile.dataset);
    copy.style.width = `${to.width}px`;
    byID('moves').append(copy);
    copy.animate({ transform: [from, to].map(({ x, y }) => `translate(${x}px, ${y}px)`) },
      { duration: 600, easing: 'cubic-bezier(.3, 0, .1, 1)', fill: 'forwards' }).onfinish = () => copy.remove();
  }
}
