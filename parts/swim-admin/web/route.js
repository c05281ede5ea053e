// The URLs of the services, and of a member's details: `#member=NAME`. The name is in the fragment, so
// the link works below any prefix, and for names such as `..` that a browser would resolve in a path.

export const SERVICES_URL = '#services';
const PREFIX = '#member=';

/** Returns the relative URL of a member's details. */
export const memberUrl = (name) => `${PREFIX}${encodeURIComponent(name)}`;

/** Returns the name of the member in the current URL, or null. */
export function memberInUrl() {
  if (!location.hash.startsWith(PREFIX) || location.hash === PREFIX) return null;
  const encoded = location.hash.slice(PREFIX.length);
  try {
    return decodeURIComponent(encoded);
  } catch {
    return encoded; // A URL that somebody typed may have a `%` that is part of the name.
  }
}

/** Adds a member's URL to the browser's history. This causes no `hashchange` event. */
export function enterMemberUrl(name) {
  history.pushState({ openedFromList: true }, '', memberUrl(name));
}

/** Returns to the URL of the list. */
export function leaveMemberUrl() {
  // After a link from elsewhere, going back would leave the page.
  if (history.state?.openedFromList) history.back();
  else history.replaceState(null, '', location.href.split('#')[0]);
}
