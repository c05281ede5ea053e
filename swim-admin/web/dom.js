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
 * Changes the children of an element to `wanted` and touches only those that differ, so that the
 * scroll position stays. Ordered lists only grow at their beginning. Elsewhere each child keeps its
 * index.
 */
export function patch(element, wanted) {
  for (const [index, node] of wanted.entries()) {
    const current = element.childNodes[index];
    if (current === undefined) element.append(node);
    else if (current.isEqualNode(node)) continue;
    else if (element.localName === 'ol') current.before(node);
    else if (current.nodeName !== node.nodeName) current.replaceWith(node);
    else if (node.nodeType === Node.TEXT_NODE) current.data = node.data;
    else {
      for (const name of new Set([...current.getAttributeNames(), ...node.getAttributeNames()])) {
        setAttribute(current, name, node.getAttribute(name));
      }
      patch(current, [...node.childNodes]);
    }
  }
  while (element.childNodes.length > wanted.length) element.lastChild.remove();
}

// Control characters, line separators, invisible characters, and marks of text direction.
const INVISIBLE = /[\u0000-\u001f\u007f-\u009f\u00ad\u061c\u180e\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff\ufff9-\ufffb\u{e0000}-\u{e007f}]/gu;

/** Escapes control and invisible characters in a text from another machine. */
export function printable(text) {
  return String(text).replace(INVISIBLE, (char) => `\\u{${char.codePointAt(0).toString(16)}}`);
}
