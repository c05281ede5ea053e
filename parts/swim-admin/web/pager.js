// The buttons that turn the pages of a list.

import { setAttribute, setText } from './dom.js';

export class Pager {
  /** `element` has two buttons with a text between them. `onTurn()` must call `select` again. */
  constructor(element, pageSize, onTurn) {
    Object.assign(this, { element, pageSize, page: 0 });
    [this.previous, this.range, this.next] = element.children;
    for (const [button, step] of [[this.previous, -1], [this.next, 1]]) {
      button.addEventListener('click', () => {
        if (button.getAttribute('aria-disabled') === 'true') return;
        this.page += step;
        onTurn();
        element.closest('.panel').scrollIntoView();
      });
    }
  }

  /** Returns the items on the current page, and shows their range. */
  select(items) {
    const lastPage = Math.max(0, Math.ceil(items.length / this.pageSize) - 1);
    this.page = Math.min(this.page, lastPage);
    const start = this.page * this.pageSize;
    const shown = items.slice(start, start + this.pageSize);
    this.element.hidden = lastPage === 0;
    setText(this.range, `${start + 1} to ${start + shown.length} of ${items.length.toLocaleString('en')}`);
    // A button with `disabled` would lose the keyboard's focus.
    setAttribute(this.previous, 'aria-disabled', String(this.page === 0));
    setAttribute(this.next, 'aria-disabled', String(this.page === lastPage));
    return shown;
  }
}
