// The table of members, with filter, order and pages. Rows are updated in place, so that focus and
// text selection stay.

import { arrange, byId, el, patch, printable, setAttribute, setText } from './dom.js';
import * as format from './format.js';
import { shortened } from './names.js';
import { Pager } from './pager.js';
import { memberUrl } from './route.js';
import { Search } from './search.js';
import { STATES } from './store.js';

/** Maximum number of rows on a page. */
const ROWS_PER_PAGE = 50;
/** Maximum number of metadata pairs in a row. The details show all. */
const MAX_PAIRS = 3;

/** Order of the states: trouble comes first. */
const STATE_RANK = { dead: 0, suspect: 1, alive: 2, left: 3 };

const collator = new Intl.Collator('en', { numeric: true });
const byName = (a, b) => collator.compare(a.name, b.name) || (a.name < b.name ? -1 : 1);
/** Compares members by the number that `getNumber` returns. Unknown numbers come last. */
const byNumber = (getNumber) => (a, b) => (getNumber(a) ?? Infinity) - (getNumber(b) ?? Infinity) || 0;

const streamRank = (member) => ({ failing: 0, ok: 1 })[member.paths.stream?.state];

/** The columns, with the titles and order of `swim members`. The key is the CSS class of the cells. */
const COLUMNS = [
  { key: 'name', title: 'Name', compare: byName },
  { key: 'address', title: 'Address', compare: (a, b) => collator.compare(a.address, b.address) },
  { key: 'state', title: 'State', compare: (a, b) => STATE_RANK[a.state] - STATE_RANK[b.state] },
  { key: 'last-seen', title: 'Seen', compare: byNumber((member) => member.last_seen_ms) },
  { key: 'round-trip', title: 'RTT', compare: byNumber((member) => member.round_trip_ms) },
  { key: 'stream', title: 'Stream', compare: byNumber(streamRank) },
  { key: 'metadata', title: 'Metadata', compare: (a, b) => collator.compare(a.pairs.join(), b.pairs.join()) },
];

/** Returns a state as a chip with a shape, a colour and the word. */
const chip = (state) => el('span', { class: 'chip', 'data-state': state }, state);

/** Returns the chip of a member's state, followed by a tag for a standby. */
export function stateOf(member) {
  return [chip(member.state), ...(member.standby ? [' ', el('span', { class: 'tag' }, 'standby')] : [])];
}

export class Table {
  /**
   * `members()` returns all members by name, and `counts()` their number in each state.
   * `openDetail(name)` shows the details of one, and `ownName()` returns the name of this agent.
   * `onOtherRows()` follows each action that shows other members.
   */
  constructor({ members, counts, openDetail, ownName, onOtherRows }) {
    this.members = members;
    this.counts = counts;
    this.openDetail = openDetail;
    this.ownName = ownName;
    this.sort = { column: COLUMNS.find(({ key }) => key === 'state'), descending: false };
    this.hiddenStates = new Set();
    this.onOtherRows = onOtherRows;
    this.pager = new Pager(byId('pager'), ROWS_PER_PAGE, () => this.showPage(this.pager.page));
    /** The row elements by member name. */
    this.rows = new Map();
    this.membersOnPage = [];
    this.headers = COLUMNS.map((column) => this.createHeader(column));
    byId('head').append(...this.headers.map(({ cell }) => cell));
    this.toggles = new Map(STATES.map((state) => [state, this.createToggle(state)]));
    byId('toggles').append(...[...this.toggles.values()].map(({ button }) => button));
    this.addListeners();
    this.showSortOrder();
  }

  addListeners() {
    byId('filter').addEventListener('input', () => this.showPage(0));
    const body = byId('rows');
    // A long name gets shorter when it loses the focus, which moves the rows under the pointer. So
    // the focus changes only when the click is complete.
    body.addEventListener('mousedown', (event) => {
      if (event.target.closest('a') !== null) event.preventDefault();
    });
    body.addEventListener('click', (event) => {
      const row = event.target.closest('tr');
      // With a modifier key, the browser opens the link in another tab or window.
      if (row === null || event.ctrlKey || event.metaKey || event.shiftKey) return;
      // A click that selects text does not open the details.
      if (event.target.closest('a') === null && !getSelection().isCollapsed) return;
      event.preventDefault();
      row.querySelector('a').focus({ preventScroll: true });
      this.openDetail(row.member);
    });
    body.addEventListener('keydown', (event) => {
      const sibling = { ArrowDown: 'nextElementSibling', ArrowUp: 'previousElementSibling' }[event.key];
      const row = sibling && event.target.closest('tr')?.[sibling];
      if (!row) return;
      event.preventDefault();
      row.querySelector('a').focus();
    });
  }

  createHeader(column) {
    const button = el('button', { type: 'button' }, column.title);
    button.addEventListener('click', () => {
      const sameColumn = this.sort.column === column;
      this.sort = { column, descending: sameColumn && !this.sort.descending };
      this.showSortOrder();
      this.showPage(0);
    });
    return { column, cell: el('th', { scope: 'col', class: column.key }, button) };
  }

  showSortOrder() {
    for (const { column, cell } of this.headers) {
      const order = this.sort.descending ? 'descending' : 'ascending';
      setAttribute(cell, 'aria-sort', column === this.sort.column ? order : 'none');
    }
  }

  /** Creates the button that shows or hides the members in a state, with their number. */
  createToggle(state) {
    const count = el('b', {}, '0');
    const button = el('button', { type: 'button', 'aria-pressed': 'true', 'data-state': state },
      el('span', {}, state), ' ', count);
    button.addEventListener('click', () => {
      const hide = !this.hiddenStates.has(state);
      if (hide) this.hiddenStates.add(state);
      else this.hiddenStates.delete(state);
      button.setAttribute('aria-pressed', String(!hide));
      this.showPage(0);
    });
    return { button, count };
  }

  showPage(page) {
    this.pager.page = page;
    this.update();
    this.onOtherRows();
  }

  /** Returns the names on the current page. */
  visibleNames() {
    return this.membersOnPage.map((member) => member.name);
  }

  /** Filters and sorts the members, and shows the current page. */
  update() {
    const all = [...this.members().values()];
    const search = new Search(byId('filter').value);
    const matching = all.filter((member) => !this.hiddenStates.has(member.state)
      && search.matches(member.filterText, member.statuses));
    const { column, descending } = this.sort;
    matching.sort((a, b) => (descending ? -1 : 1) * column.compare(a, b) || byName(a, b));
    this.membersOnPage = this.pager.select(search.bestFirst(matching, ({ name }) => name, ({ statuses }) => statuses));
    this.arrangeRows();
    this.updateRows();
    this.showCounts(all, matching.length);
    byId('members').classList.toggle('without-metadata', all.every(({ pairs }) => pairs.length === 0));
  }

  /** Adds, removes and moves rows. */
  arrangeRows() {
    const rowOf = (member) => [member.name, this.rows.get(member.name) ?? createRow(member)];
    this.rows = new Map(this.membersOnPage.map(rowOf));
    arrange(byId('rows'), [...this.rows.values()]);
    const names = this.visibleNames();
    for (const [index, short] of shortened(names).entries()) showName(this.rows.get(names[index]), short);
  }

  /** Updates the rows on the current page, including relative times. */
  updateRows() {
    for (const member of this.membersOnPage) {
      updateRow(this.rows.get(member.name), member, member.name === this.ownName());
    }
  }

  showCounts(all, matching) {
    const counts = this.counts();
    for (const [state, { button, count }] of this.toggles) {
      setText(count, counts[state].toLocaleString('en'));
      button.classList.toggle('none', counts[state] === 0);
    }
    setText(byId('member-count'), matching === all.length
      ? format.count(all.length, 'member')
      : `${matching.toLocaleString('en')} of ${format.count(all.length, 'member')}`);
    byId('no-members').hidden = matching > 0;
    setText(byId('no-members'), all.length === 0 ? 'No members yet.' : 'No member matches.');
  }
}

function createRow(member) {
  const row = el('tr', {},
    el('th', { scope: 'row', class: 'name' },
      el('a', { href: memberUrl(member.name) }), el('span', { class: 'tag', hidden: '' }, 'this agent')),
    ...COLUMNS.slice(1).map(({ key }) => el('td', { class: key })));
  row.member = member.name;
  return row;
}

/** Shows the `short` form of a row's name, which depends on the other rows. */
function showName(row, short) {
  const [link, name] = [row.querySelector('a'), printable(row.member)];
  // Pointer, keyboard focus and screen readers get the whole name.
  setAttribute(link, 'title', name === short ? null : name);
  patch(link, name === short ? [el('bdi', {}, name)]
    : [el('bdi', { class: 'short', 'aria-hidden': 'true' }, short), el('bdi', { class: 'whole' }, name)]);
}

function updateRow(row, member, isThisAgent) {
  const [name, address, state, lastSeen, roundTrip, stream, metadata] = row.cells;
  setAttribute(row, 'data-state', member.state);
  // The agent's own name may arrive after the members.
  name.lastChild.hidden = !isThisAgent;
  const stateText = member.standby ? `${member.state} standby` : member.state;
  if (state.textContent !== stateText) state.replaceChildren(...stateOf(member));
  setText(address, member.address);
  const lastSeenMs = member.last_seen_ms;
  const neverSeen = isThisAgent ? '–' : 'not yet';
  const seen = lastSeenMs === null ? neverSeen
    : format.ago(lastSeenMs + performance.now() - member.receivedAt);
  setText(lastSeen, member.unreachable_since
    ? `unreachable since ${format.clock(member.unreachable_since)}` : seen);
  setText(roundTrip, member.round_trip_ms === null ? '–' : format.roundTrip(member.round_trip_ms));
  const path = member.paths.stream;
  setText(stream, path?.state ?? '–');
  setAttribute(stream, 'data-path', path?.state ?? null);
  setAttribute(stream, 'title', path?.why ? printable(path.why) : null);
  const pairs = member.pairs.slice(0, MAX_PAIRS).map(printable);
  const more = member.pairs.length - pairs.length;
  if (more > 0) pairs.push(`and ${more} more`);
  const text = pairs.join('\n');
  if (metadata.dataset.text !== text) {
    metadata.dataset.text = text;
    metadata.replaceChildren(...pairs.map((pair) => el('bdi', { class: 'pair' }, pair)));
  }
}
