// The agent's clock. Events have their times by it, and the browser's clock may be wrong.

/** A smaller difference in milliseconds comes from the header, which has only whole seconds. */
const MIN_OFFSET = 3_000;

let offset = 0;

/** Follows the header `Date` of a response that took `duration` milliseconds. It may be null. */
export function followDate(header, duration) {
  const difference = Date.parse(header) - Date.now();
  if (Number.isNaN(difference) || duration > MIN_OFFSET / 2) return;
  offset = Math.abs(difference) < MIN_OFFSET ? 0 : difference;
}

/** Returns the agent's time in milliseconds since 1970. */
export const agentTime = () => Date.now() + offset;
