// Small plots over time, drawn as inline SVG with a title and a description.

import { el, setText, svg } from './dom.js';
import { clock } from './format.js';

const WIDTH = 320;
const HEIGHT = 84;
const TOP = 6;
/** Position of the cursor outside the plot, where it cannot be seen. */
const OFF_SCREEN = -9;
let plotCount = 0;

/** Returns the smallest round number that is not below `value`. */
function roundUp(value) {
  if (value <= 1) return 1;
  const power = 10 ** Math.floor(Math.log10(value));
  return [1, 1.5, 2, 3, 4, 5, 6, 8, 10].map((step) => step * power).find((round) => round >= value);
}

/**
 * Returns the samples of a response that are not in `known`. Each gets its time `at` by the
 * browser's clock, which is `now`, because the agent's clock may jump.
 */
export function newSamples(known, { samples, interval_ms: interval }, now) {
  const knownTimes = new Map(known.map((sample) => [sample.time, sample.at]));
  const lastKnown = samples.findLastIndex((sample) => knownTimes.has(sample.time));
  const fresh = samples.slice(lastKnown + 1);
  const end = lastKnown < 0 ? now : knownTimes.get(samples[lastKnown].time) + fresh.length * interval;
  return fresh.map((sample, index) => ({ ...sample, at: end - (fresh.length - 1 - index) * interval }));
}

export class Plot {
  /**
   * Each of `lines` has a `name`, a `key` in samples and a `mark` for the colour. `stacked` stacks
   * them, and `formatValue(value)` returns a value with its unit.
   */
  constructor({ title, lines, stacked, formatValue }) {
    Object.assign(this, { lines, stacked, formatValue, samples: [] });
    const id = `plot-${plotCount += 1}`;
    this.description = svg('desc', { id: `${id}-desc` }, 'No samples yet.');
    this.shapes = svg('g');
    this.cursor = svg('line', { class: 'cursor', y1: TOP, y2: HEIGHT, x1: OFF_SCREEN, x2: OFF_SCREEN });
    this.svg = svg('svg', {
      viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none', role: 'img',
      'aria-labelledby': `${id}-title ${id}-desc`,
    }, svg('title', { id: `${id}-title` }, title), this.description, this.shapes, this.cursor);
    this.maximumLabel = el('span', { class: 'scale-maximum', 'aria-hidden': 'true' });
    this.placeholder = el('p', { class: 'placeholder' }, 'collecting');
    this.startLabel = el('span');
    this.endLabel = el('span', {}, 'now');
    this.values = lines.map(() => el('b'));
    const legend = lines.map((line, index) =>
      el('li', { 'data-mark': line.mark }, el('span', {}, line.name), ' ', this.values[index]));
    this.element = el('figure', { class: 'plot' },
      el('figcaption', {}, el('h3', {}, title), el('ul', { class: 'legend' }, ...legend)),
      el('div', { class: 'frame' }, this.svg, this.maximumLabel, this.placeholder),
      el('div', { class: 'axis', 'aria-hidden': 'true' }, this.startLabel, this.endLabel));
    this.svg.addEventListener('pointermove', (event) => this.showValues(event));
    this.svg.addEventListener('pointerleave', () => this.showValues(null));
  }

  /** Draws samples, the oldest first, over `span` milliseconds. */
  draw(samples, span) {
    this.samples = samples;
    this.span = span;
    const last = samples.at(-1);
    this.placeholder.hidden = samples.length > 1;
    if (last === undefined) return;
    const heights = samples.map((sample) => this.lineHeights(sample));
    const maximum = roundUp(Math.max(...heights.flat(), 0));
    this.x = (sample) => WIDTH * (1 - (last.at - sample.at) / span);
    const y = (value) => HEIGHT - (HEIGHT - TOP) * (value / maximum);
    const shapes = this.lines.map((line, lineIndex) => {
      const points = samples.map((sample, index) =>
        `${this.x(sample).toFixed(1)},${y(heights[index][lineIndex]).toFixed(1)}`);
      if (!this.stacked) return svg('polyline', { points: points.join(' '), 'data-mark': line.mark });
      const below = samples.map((sample, index) =>
        `${this.x(sample).toFixed(1)},${y(lineIndex === 0 ? 0 : heights[index][lineIndex - 1]).toFixed(1)}`);
      return svg('polygon', { points: [...points, ...below.reverse()].join(' '), 'data-mark': line.mark });
    });
    this.shapes.replaceChildren(...shapes);
    setText(this.maximumLabel, this.formatValue(maximum));
    const duration = `${Math.round(span / 60_000)} min`;
    setText(this.startLabel, `${duration} ago`);
    this.showValues(null);
    const now = this.lines.map((line) => `${line.name} ${this.formatValue(last[line.key])}`).join(', ');
    const scale = `from 0 to ${this.formatValue(maximum)}, over the last ${duration}`;
    setText(this.description, `Now: ${now}. The scale goes ${scale}.`);
  }

  /** Returns the height of each line at a sample. Stacked lines include those below them. */
  lineHeights(sample) {
    let sum = 0;
    return this.lines.map(({ key }) => {
      sum = this.stacked ? sum + sample[key] : sample[key];
      return sum;
    });
  }

  /** Shows the values at the pointer, or the latest ones. */
  showValues(event) {
    if (this.samples.length === 0) return;
    let sample = this.samples.at(-1);
    if (event !== null) {
      const box = this.svg.getBoundingClientRect();
      const x = WIDTH * (event.clientX - box.left) / box.width;
      const distance = (other) => Math.abs(this.x(other) - x);
      sample = this.samples.reduce((best, other) => (distance(other) < distance(best) ? other : best));
    }
    const x = event === null ? OFF_SCREEN : this.x(sample);
    this.cursor.setAttribute('x1', x);
    this.cursor.setAttribute('x2', x);
    setText(this.endLabel, event === null ? 'now' : clock(sample.time));
    this.lines.forEach(({ key }, index) => setText(this.values[index], this.formatValue(sample[key])));
  }
}
