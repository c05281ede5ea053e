// Formats numbers and times for people.

import { agentTime } from './clock.js';

/** Formats milliseconds in the largest unit: `now`, `12 s`, `5 min`, `3 h`, `2 d`. */
export function age(ms) {
  if (ms < 1_000) return 'now';
  if (ms < 60_000) return `${Math.floor(ms / 1_000)} s`;
  if (ms < 3_600_000) return `${Math.floor(ms / 60_000)} min`;
  if (ms < 172_800_000) return `${Math.floor(ms / 3_600_000)} h`;
  return `${Math.floor(ms / 86_400_000)} d`;
}

/** Formats milliseconds as a time in the past, such as `5 min ago`. */
export const ago = (ms) => (ms < 1_000 ? 'just now' : `${age(ms)} ago`);

/** Formats a round trip with at least three digits. */
export function roundTrip(ms) {
  if (ms < 10) return `${ms.toFixed(2)} ms`;
  return ms < 100 ? `${ms.toFixed(1)} ms` : `${Math.round(ms)} ms`;
}

/** Formats a time in the browser's time zone, with its date unless that is today. */
export function clock(time) {
  const date = new Date(time);
  const twoDigits = (number) => String(number).padStart(2, '0');
  const timeOfDay = [date.getHours(), date.getMinutes(), date.getSeconds()].map(twoDigits).join(':');
  if (date.toDateString() === today()) return timeOfDay;
  return `${[date.getFullYear(), date.getMonth() + 1, date.getDate()].map(twoDigits).join('-')} ${timeOfDay}`;
}

/** Returns a text that changes at midnight. */
export const today = () => new Date(agentTime()).toDateString();

/** Formats a time with its date. */
export const dateTime = (time) => new Date(time).toLocaleString();

/** Formats a number, with one decimal place below 10. */
export function number(value) {
  if (value < 10) return String(Math.round(value * 10) / 10);
  return Math.round(value).toLocaleString('en');
}

/** Formats bytes in the largest unit. */
export function bytes(value) {
  if (value < 1_000) return `${Math.round(value)} B`;
  if (value < 1_000_000) return `${number(value / 1_000)} kB`;
  return `${number(value / 1_000_000)} MB`;
}

/** Formats a count with its noun: `1 member`, `2 members`. */
export const count = (amount, noun) =>
  `${amount.toLocaleString('en')} ${noun}${amount === 1 ? '' : 's'}`;
