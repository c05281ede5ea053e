// Client of the agent's HTTP API: JSON responses and events.

import { followDate } from './clock.js';
import { TokenError, authorization } from './token.js';

/** Timeout of a request in milliseconds. */
const REQUEST_TIMEOUT = 15_000;

/** Error response of the agent. */
export class ErrorResponse extends Error {
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

async function request(path, headers = {}) {
  // The page may be below a prefix. This file is always in the folder `web`.
  const url = new URL(`..${path}`, import.meta.url);
  const sent = authorization();
  if (sent !== null) headers.authorization = sent;
  const [signal, startedAt] = [AbortSignal.timeout(REQUEST_TIMEOUT), Date.now()];
  const response = await fetch(url, { headers, signal, cache: 'no-store', redirect: 'error' });
  if (response.status === 401) throw new TokenError(sent);
  if (!response.ok && response.status !== 304) {
    const body = await response.json().catch(() => ({}));
    throw new ErrorResponse(response.status, body.error ?? `status ${response.status}`);
  }
  followDate(response.headers.get('date'), Date.now() - startedAt);
  return response;
}

/** Returns the JSON at a path. */
export async function getJson(path) {
  const response = await request(path);
  return response.json();
}

/** Returns the `body` at a path with its `tag`. It is `known` itself if nothing has changed since. */
export async function getChanged(path, known) {
  const response = await request(path, { 'if-none-match': known?.tag ?? '""' });
  return response.status === 304 ? known : { tag: response.headers.get('etag'), body: await response.json() };
}

/**
 * Returns the `events` after `lastId`, the oldest first, and the `id` for the next call. With null
 * for `lastId`, it begins at the agent's start. It returns up to `backlog` events of each type, and
 * `complete` says which are missing.
 */
export async function getEvents(lastId, backlog) {
  const headers = lastId === null ? {} : { 'last-event-id': lastId };
  const query = `backlog=${backlog}&services=true&once=true&since_ms=${Number.MAX_SAFE_INTEGER}`;
  const response = await request(`/v1/events?${query}`, headers);
  const result = { events: [], id: null, complete: null };
  for (const line of (await response.text()).split('\n')) {
    if (line.startsWith('id:')) result.id = line.slice('id:'.length).trim();
    if (!line.startsWith('data:')) continue;
    const body = JSON.parse(line.slice('data:'.length));
    if (body.type === 'history') result.complete = body.complete;
    else result.events.push(body);
  }
  // The agent always sends an ID. A proxy may answer with a page of its own.
  if (result.id === null) throw new Error('the response has no events');
  return result;
}
