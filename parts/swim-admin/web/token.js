// The token of this tab, and the dialog that asks for it.

import { byId, setText } from './dom.js';

/**
 * Key of the token in the browser's session storage. It has the path of the agent, because agents
 * behind one host share the storage.
 */
const TOKEN_KEY = `swim-token ${new URL('..', import.meta.url).pathname}`;

const dialog = byId('token-dialog');
let token = null;
let isReloading = false;
try {
  token = sessionStorage.getItem(TOKEN_KEY);
} catch {
  // Storage may be disabled. The token is then lost when the page is reloaded.
}

/** Stores the token until the tab is closed. Null removes it. */
function storeToken(text) {
  token = text;
  try {
    if (text === null) sessionStorage.removeItem(TOKEN_KEY);
    else sessionStorage.setItem(TOKEN_KEY, text);
  } catch {
    // Storage may be disabled.
  }
}

/** Error of a request without a token, or with a wrong one. */
export class TokenError extends Error {
  /** `sent` is the header `Authorization` of the request, or null. */
  constructor(sent) {
    super(sent === null ? '' : 'The agent rejected this token.');
    this.sent = sent;
  }
}

/** Returns the value of the header `Authorization`, or null without a token. */
export function authorization() {
  if (token === null) return null;
  // A header takes only bytes, and the agent reads them as UTF-8.
  return `Bearer ${String.fromCharCode(...new TextEncoder().encode(token))}`;
}

export const isAskingForToken = () => dialog.open || isReloading;

/** Handles a `TokenError`. If the page has shown data, a reload removes every trace of it. */
export function askForToken({ sent, message }, hasShownData) {
  // The error of a slow request can arrive after the user has entered another token.
  if (isAskingForToken() || sent !== authorization()) return;
  storeToken(null);
  if (!hasShownData) {
    showDialog(message);
    return;
  }
  isReloading = true;
  document.body.hidden = true;
  history.replaceState({ ...history.state, tokenError: message }, '');
  location.reload();
}

/** Opens the dialog if `askForToken` has reloaded the page. */
export function resumeAfterReload() {
  const { tokenError, ...rest } = history.state ?? {};
  if (tokenError === undefined) return;
  history.replaceState(rest, '');
  showDialog(tokenError);
}

function showDialog(error) {
  setText(byId('token-error'), error);
  byId('token').value = '';
  dialog.showModal();
}

byId('token-form').addEventListener('submit', (event) => {
  const text = byId('token').value.trim();
  // No header can have these, so the request would fail before the agent checks the token.
  if (/[\u0000-\u0008\u000a-\u001f\u007f]/.test(text)) {
    event.preventDefault();
    setText(byId('token-error'), 'A token has no control characters.');
  } else {
    storeToken(text);
  }
  byId('token').value = '';
});
