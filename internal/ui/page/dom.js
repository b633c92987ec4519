// Views describe elements with h, and render changes the document to match. Strings always become text nodes, so
// names, labels and logs cannot become markup. Elements that stay keep their focus, scroll position and animations.

/**
 * @typedef {{tag: string, key: string, props: Record<string, any>, children: (View|string)[]}} View
 * @typedef {View|string|number|false|null|undefined} Leaf
 * @typedef {Leaf|(Leaf|Leaf[])[]} Child
 */

/** @type {WeakMap<Node, View>} */
const rendered = new WeakMap();
/** @type {WeakMap<object, {inputs: unknown[], view: View}>} */
const memoized = new WeakMap();
const numbers = new Intl.NumberFormat('en');
const svgTags = new Set(['svg', 'path', 'text']);

/**
 * Describes an element. The prop "key" identifies it among its siblings.
 * @param {string} selector A tag with classes, such as "p.dim".
 * @param {Record<string, any>} [props]
 * @param {Child[]} children
 * @returns {View}
 */
export function h(selector, props = {}, ...children) {
  const [tag, ...classes] = selector.split('.');
  if (props.class) classes.push(props.class);
  const key = `${tag} ${props.key ?? props.id ?? ''}`;
  return { tag, key, props: { ...props, class: classes.join(' ') || undefined }, children: flatten(children) };
}

/**
 * Returns the last view of an object if the other inputs are the same too. render skips such a view.
 * @param {object} subject
 * @param {unknown[]} inputs
 * @param {() => View} describe
 */
export function memoize(subject, inputs, describe) {
  const last = memoized.get(subject);
  if (last?.inputs.every((value, i) => value === inputs[i])) return last.view;
  const view = describe();
  memoized.set(subject, { inputs, view });
  return view;
}

/** @param {Child[]} children @param {(View|string)[]} views */
function flatten(children, views = []) {
  for (const child of children) {
    if (Array.isArray(child)) flatten(child, views);
    else if (typeof child === 'number') views.push(numbers.format(child));
    else if (child) views.push(child);
  }
  return views;
}

/** @param {string} id */
export const byID = id => /** @type {HTMLElement} */ (document.getElementById(id));

/**
 * Makes the children of parent match the views.
 * @param {Element} parent
 * @param {Child[]} children
 */
export function render(parent, ...children) {
  updateChildren(parent, flatten(children));
}

/** @param {View|string|undefined} view */
const keyOf = view => typeof view === 'object' ? view.key : '';

/** @param {Element} parent @param {(View|string)[]} views */
function updateChildren(parent, views) {
  // Most children are where they were, or are added at the end.
  let next = parent.firstChild;
  for (let i = 0; i < views.length; i++) {
    if (next && keyOf(rendered.get(next)) !== keyOf(views[i])) return reorderChildren(parent, views);
    const node = next ?? create(views[i]);
    update(node, views[i]);
    if (next) next = next.nextSibling;
    else parent.append(node);
  }
  if (next) reorderChildren(parent, views);
}

/** @param {Element} parent @param {(View|string)[]} views */
function reorderChildren(parent, views) {
  /** @type {Map<string, ChildNode[]>} */
  const unused = new Map();
  for (let node = parent.lastChild; node; node = node.previousSibling) {
    const key = keyOf(rendered.get(node));
    if (!unused.get(key)?.push(node)) unused.set(key, [node]);
  }
  const nodes = views.map(view => unused.get(keyOf(view))?.pop() ?? create(view));
  for (const rest of unused.values()) rest.forEach(node => node.remove());
  let next = parent.firstChild;
  nodes.forEach((node, i) => {
    update(node, views[i]);
    if (node === next) next = node.nextSibling;
    else parent.insertBefore(node, next);
  });
}

/** @param {View|string} view */
function create(view) {
  if (typeof view === 'string') return document.createTextNode(view);
  if (svgTags.has(view.tag)) return document.createElementNS('http://www.w3.org/2000/svg', view.tag);
  return document.createElement(view.tag);
}

/** @param {any} node @param {View|string} view */
function update(node, view) {
  if (typeof view === 'string') {
    if (node.data !== view) node.data = view;
    return;
  }
  const before = rendered.get(node);
  if (before === view) return;
  rendered.set(node, view);
  updateChildren(node, view.children);
  for (const name in { ...before?.props, ...view.props }) {
    const value = view.props[name];
    if (name === 'key' || name === 'value' || value === before?.props[name]) continue;
    if (name.startsWith('on')) node[name] = value;
    else if (name === 'style') node.style.cssText = value ?? '';
    else if (value === undefined || value === false && !name.startsWith('aria-')) node.removeAttribute(name);
    else node.setAttribute(name, value);
  }
  // The value comes last, because the options of a select and the range of a slider limit it.
  if ('value' in view.props && node.value !== String(view.props.value)) node.value = view.props.value;
}

/** @param {Event} event */
export const valueOf = event => /** @type {HTMLInputElement} */ (event.target).value;
