// Creates and changes elements. Data from the network becomes text here, never markup.

const SVG = 'http://www.w3.org/2000/svg';

/** Creates an element with attributes and children. Strings become text nodes. */
export function el(tag, attributes = {}, ...children) {
  return fill(document.createElement(tag), attributes, children);
}

/** Creates an SVG element. */
export function svg(tag, attributes = {}, ...children) {
  return fill(document.createElementNS(SVG, tag), attributes, children);
}

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== null && value !== undefined) element.setAttribute(name, value);
  }
  element.append(...children.filter((child) => child !== null));
  return element;
}

/** Returns the element with this ID. */
export const byId = (id) => document.getElementById(id);

/** Sets a text if it differs, so that unchanged text is neither drawn nor announced again. */
export function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

/** Sets an attribute if it differs. Null removes it. */
export function setAttribute(element, name, value) {
  if (value === null) element.removeAttribute(name);
  else if (element.getAttribute(name) !== value) element.setAttribute(name, value);
}

/**
 * Changes the children of an element to `wanted` and touches only what differs, so that the scroll
 * position, the focus and the selection stay. A child with `data-key` keeps its subject wherever it
 * moves. The others are paired in their order.
 */
export function patch(element, wanted) {
  const keyOf = (node) => `${node.nodeName} ${node.dataset?.key ?? ''}`;
  const unused = Map.groupBy(element.childNodes, keyOf);
  arrange(element, wanted.map((node) => {
    const current = unused.get(keyOf(node))?.shift();
    if (current === undefined) return node;
    if (!current.isEqualNode(node)) update(current, node);
    return current;
  }));
}

function update(current, node) {
  if (node.nodeType === Node.TEXT_NODE) {
    // A selection survives in the unchanged start of a text.
    let same = 0;
    while (same < current.length && current.data[same] === node.data[same]) same += 1;
    current.replaceData(same, current.length - same, node.data.slice(same));
    return;
  }
  for (const name of new Set([...current.getAttributeNames(), ...node.getAttributeNames()])) {
    setAttribute(current, name, node.getAttribute(name));
  }
  patch(current, [...node.childNodes]);
}

/**
 * Makes `nodes` the children of an element. A node that moves loses the focus and the selection, so
 * the others move around it. If the focused node goes, its panel gets the focus.
 */
export function arrange(element, nodes) {
  const [focused, selection, kept] = [document.activeElement, getSelection(), new Set(nodes)];
  const hadFocus = element.contains(focused);
  const inUse = hadFocus ? focused : selection.anchorNode;
  for (const child of [...element.childNodes]) if (!kept.has(child)) child.remove();
  let next = element.firstChild;
  for (const node of nodes) {
    if (node === next || node.contains(inUse)) next = node.nextSibling;
    else element.insertBefore(node, next);
  }
  if (hadFocus && !focused.isConnected) element.closest('[tabindex]')?.focus({ preventScroll: true });
}

// Control characters, line separators, invisible characters, and marks of text direction.
const INVISIBLE = /[\u0000-\u001f\u007f-\u009f\u00ad\u061c\u180e\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff\ufff9-\ufffb\u{e0000}-\u{e007f}]/u;
/** The scripts in which a joiner changes the shape of letters. Elsewhere it would hide a difference. */
const JOINING_SCRIPTS = ['Arab', 'Syrc', 'Mong', 'Nkoo', 'Deva', 'Beng', 'Guru', 'Gujr', 'Orya', 'Taml', 'Telu',
  'Knda', 'Mlym', 'Sinh', 'Mymr', 'Khmr'].map((script) => `\\p{scx=${script}}`).join('');
/** Invisible characters that belong to the spelling of a word or an emoji. */
const SPELLING = [
  new RegExp(`(?<=[${JOINING_SCRIPTS}])(?<=[\\p{L}\\p{M}])(?<![\\p{scx=Latn}])[\\u200c\\u200d]`, 'u'),
  /(?<=\p{Extended_Pictographic}[\ufe0f\p{Emoji_Modifier}]?)\u200d(?=\p{Extended_Pictographic})/u,
  // The flag of a region, such as Scotland.
  /\u{1f3f4}[\u{e0061}-\u{e007a}]{5}\u{e007f}/u,
];
const TO_ESCAPE = new RegExp(`(${SPELLING.map(({ source }) => source).join('|')})|${INVISIBLE.source}`, 'gu');

/** Escapes control and invisible characters in a text from another machine. */
export function printable(text) {
  return String(text).replace(TO_ESCAPE, (char, spelling) => spelling ?? `\\u{${char.codePointAt(0).toString(16)}}`);
}
