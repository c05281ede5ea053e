// What a filter field finds. Case and accents do not matter.

/** Letters whose usual plain spelling Unicode does not give. */
const PLAIN_LETTERS = { æ: 'ae', đ: 'd', ı: 'i', ł: 'l', ø: 'o', œ: 'oe', ß: 'ss', ς: 'σ' };
const SPECIAL_LETTER = new RegExp(`[${Object.keys(PLAIN_LETTERS).join('')}]`, 'g');
/** A shorter term is more likely a part of a name than the start of a status. */
const MIN_STATUS_PREFIX = 3;

/** Returns a text in lower case and without accents. */
export const plain = (text) => text.normalize('NFKD').toLowerCase().replace(/[\u0300-\u036f]/g, '')
  .replace(SPECIAL_LETTER, (letter) => PLAIN_LETTERS[letter]);

const beginsStatus = (term, statuses) => statuses.some((status) => (
  term.length < MIN_STATUS_PREFIX ? status === term : status.startsWith(term)));

export class Search {
  /** `typed` is the text of the field. */
  constructor(typed) {
    this.terms = plain(typed).split(/\s+/).filter((term) => term !== '');
    this.isEmpty = this.terms.length === 0;
  }

  /** Returns whether each term is in the plain `text`, or begins one of the `statuses`. */
  matches(text, statuses) {
    return this.terms.every((term) => text.includes(term) || beginsStatus(term, statuses));
  }

  /**
   * Returns the items with the best matches first: a whole status, then a whole name, then the start
   * of a status. Equal matches keep their order.
   */
  bestFirst(items, nameOf, statusesOf) {
    if (this.isEmpty) return items;
    const names = new Set([...this.terms, this.terms.join(' ')]);
    const count = (isCounted) => this.terms.filter(isCounted).length;
    const scored = items.map((item) => {
      const statuses = statusesOf(item);
      return {
        item,
        whole: count((term) => statuses.includes(term)),
        isNamed: names.has(plain(nameOf(item))),
        begun: count((term) => beginsStatus(term, statuses)),
      };
    });
    return scored.sort((a, b) => b.whole - a.whole || b.isNamed - a.isNamed || b.begun - a.begun).map(({ item }) => item);
  }
}
