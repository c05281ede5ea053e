// Client of the agent's HTTP API: JSON responses, the event stream, and the token for both.

/**
 * Key of the token in the browser's session storage. It has the path of the agent, because agents
 * behind one host share the storage.
 */
const TOKEN_KEY = `swim-token ${new URL('..', import.meta.url).pathname}`;
/** Timeout of a silent event stream in milliseconds. The agent sends a comment every 15 s. */
const STREAM_TIMEOUT = 40_000;
/** Timeout of a request in milliseconds. */
const REQUEST_TIMEOUT = 15_000;

let token = null;
try {
  token = sessionStorage.getItem(TOKEN_KEY);
} catch {
  // Storage may be disabled. The token is then lost when the page is reloaded.
}

/** Stores the token until the tab is closed. */
export function storeToken(text) {
  token = text;
  try {
    sessionStorage.setItem(TOKEN_KEY, text);
  } catch {
    // Storage may be disabled.
  }
}

/** Error of a request without a token, or with a wrong one. */
export class TokenError extends Error {
  constructor(tokenSent) {
    super(tokenSent ? 'The agent rejected this token.' : 'The agent needs a token.');
    this.tokenSent = tokenSent;
  }
}

/** Error response of the agent. */
export class ErrorResponse extends Error {
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

async function request(path, headers, signal) {
  // The page may be below a prefix. This file is always in the folder `web`.
  const url = new URL(`..${path}`, import.meta.url);
  const sentToken = token;
  if (sentToken !== null) headers.authorization = `Bearer ${sentToken}`;
  const response = await fetch(url, { headers, signal, cache: 'no-store', redirect: 'error' });
  if (response.status === 401) throw new TokenError(sentToken !== null);
  if (!response.ok) {
    const body = await response.json().catch(() => ({}));
    throw new ErrorResponse(response.status, body.error ?? `the agent answered ${response.status}`);
  }
  return response;
}

/** Returns the JSON at a path. */
export async function getJson(path) {
  const response = await request(path, {}, AbortSignal.timeout(REQUEST_TIMEOUT));
  return response.json();
}

/**
 * Reads the event stream until it fails or `signal` aborts it. Always ends with an error.
 * `lastId` is the ID of the last event that was read, or null. EventSource cannot send a token, so
 * this uses fetch.
 */
export async function readEvents({ backlog, lastId, signal, onOpen, onEvent }) {
  const silence = new AbortController();
  const stop = AbortSignal.any([silence.signal, signal]);
  let timer = setTimeout(() => silence.abort(), STREAM_TIMEOUT);
  const headers = lastId === null ? {} : { 'last-event-id': lastId };
  try {
    const response = await request(`/v1/events?backlog=${backlog}&services=true`, headers, stop);
    onOpen();
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let rest = '';
    for (;;) {
      const { done, value } = await reader.read();
      if (done) throw new Error('the stream of events has ended');
      clearTimeout(timer);
      timer = setTimeout(() => silence.abort(), STREAM_TIMEOUT);
      rest = parseEvents(rest + value, onEvent);
    }
  } finally {
    clearTimeout(timer);
  }
}

/** Calls `onEvent` for each complete event in `text`. Returns the incomplete rest. */
function parseEvents(text, onEvent) {
  const parts = text.split('\n\n');
  const rest = parts.pop();
  for (const part of parts) {
    const fields = { id: null, data: '' };
    for (const line of part.split('\n')) {
      const colon = line.indexOf(':');
      const name = line.slice(0, colon);
      if (name in fields) fields[name] = line.slice(colon + 1).trimStart();
    }
    if (fields.data !== '') onEvent(fields.id, JSON.parse(fields.data));
  }
  return rest;
}
