// Shortens long names, and keeps the parts in which they differ. `swim top` does the same in
// `draw/names.rs`.

import { printable } from './dom.js';

/** Maximum length of a shortened name. */
const MAX_LENGTH = 40;
/** Characters on each side of a difference that come before all others, to show its word. */
const CONTEXT = 5;

/** Returns the escaped names of one list. An ellipsis stands for each part that is missing. */
export function shortened(names) {
  const all = names.map((name) => [...printable(name)]);
  const short = all.map((chars) => shortenedAmong(chars, all));
  // Names with too many differences stay whole.
  const isUnique = (text) => short.indexOf(text) === short.lastIndexOf(text);
  return short.map((text, index) => (isUnique(text) ? text : all[index].join('')));
}

function shortenedAmong(chars, all) {
  if (chars.length <= MAX_LENGTH) return chars.join('');
  const firstDifference = (other) => chars.findIndex((char, at) => char !== other[at]);
  // A difference near the start is in view anyway, and its context would only take room.
  const differences = [...new Set(all.map(firstDifference))].filter((at) => at > CONTEXT);
  // After the differences, both ends of the name get the same room.
  const ranks = chars.map((_, at) => {
    const distance = Math.min(...differences.map((difference) => Math.abs(difference - at)));
    return distance <= CONTEXT ? distance : CONTEXT + 1 + Math.min(at, chars.length - at);
  });
  const kept = new Set();
  let shown = [];
  for (const at of [...chars.keys()].sort((a, b) => ranks[a] - ranks[b])) {
    const longer = withEllipses(chars, [...kept.add(at)].sort((a, b) => a - b));
    if (longer.length > MAX_LENGTH) break;
    shown = longer;
  }
  return shown.join('');
}

/** Returns the characters at the sorted `places`, with an ellipsis for each gap. */
function withEllipses(chars, places) {
  // An ellipsis for a single character would save nothing.
  const gap = (start, end) => (end - start > 1 ? ['…'] : chars.slice(start, end));
  const shown = places.flatMap((at, index) => [...gap((places[index - 1] ?? -1) + 1, at), chars[at]]);
  return [...shown, ...gap(places.at(-1) + 1, chars.length)];
}
