// Long lists that show only their first items, with buttons for more.

import { el } from './dom.js';

/** Number of items that a list shows at first, and that each click adds. */
export const FIRST_ITEMS = 5;
const MORE_ITEMS = 100;

export class Folds {
  /** `element` contains the lists. `onChange()` must create them again. */
  constructor(element, onChange) {
    /** The number of items to show, for the lists whose button was clicked. */
    this.limits = new Map();
    element.addEventListener('click', (event) => {
      const { list, limit } = event.target.closest('button')?.dataset ?? {};
      if (list === undefined) return;
      this.limits.set(list, Number(limit));
      onChange();
    });
  }

  /** Folds all lists again. */
  reset() {
    this.limits.clear();
  }

  /** Returns the elements of the list with this name: its first items as rows, and the buttons. */
  create(name, items, rowOf) {
    const limit = this.limits.get(name) ?? FIRST_ITEMS;
    const hidden = items.length - limit;
    const button = (key, label, newLimit) => el('button', {
      type: 'button', class: 'plain', 'data-key': key, 'data-list': name, 'data-limit': newLimit,
    }, label);
    const more = hidden > MORE_ITEMS ? `${MORE_ITEMS} of ${hidden.toLocaleString('en')}` : hidden;
    return [
      el('ul', {}, ...items.slice(0, limit).map(rowOf)),
      hidden > 0 ? button('more', `Show ${more} more`, limit + MORE_ITEMS) : null,
      limit > FIRST_ITEMS ? button('fewer', 'Show fewer', FIRST_ITEMS) : null,
    ];
  }
}
