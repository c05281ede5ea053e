//! `GET /`: the web page and its files.
//!
//! The files are part of the program and contain no secrets, so they are served without a token. If
//! the API needs a token, the page asks the user for it. A content security policy lets the page
//! load resources only from this endpoint.

use std::borrow::Cow;
use std::future::ready;
use std::sync::Arc;

use axum::Router;
use axum::extract::OriginalUri;
use axum::http::{HeaderName, header};
use axum::routing::get;

use crate::Admin;

const HTML: &str = "text/html; charset=utf-8";
const CSS: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
const IMAGE: &str = "image/svg+xml";

/// Forbids inline scripts and styles, foreign resources and embedding in frames. Scripts cannot
/// turn text into markup.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

macro_rules! files {
    ($($path:literal $kind:ident $file:literal,)*) => {
        /// Path, type and text of each file.
        const FILES: &[(&str, &str, &str)] =
            &[$(($path, $kind, include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/web/", $file))),)*];
    };
}

files! {
    "/" HTML "index.html",
    "/web/style.css" CSS "style.css",
    "/web/icon.svg" IMAGE "icon.svg",
    "/web/theme.js" SCRIPT "theme.js",
    "/web/main.js" SCRIPT "main.js",
    "/web/api.js" SCRIPT "api.js",
    "/web/clock.js" SCRIPT "clock.js",
    "/web/deploys.js" SCRIPT "deploys.js",
    "/web/detail.js" SCRIPT "detail.js",
    "/web/dom.js" SCRIPT "dom.js",
    "/web/events.js" SCRIPT "events.js",
    "/web/folds.js" SCRIPT "folds.js",
    "/web/format.js" SCRIPT "format.js",
    "/web/headline.js" SCRIPT "headline.js",
    "/web/instances.js" SCRIPT "instances.js",
    "/web/names.js" SCRIPT "names.js",
    "/web/pager.js" SCRIPT "pager.js",
    "/web/plot.js" SCRIPT "plot.js",
    "/web/route.js" SCRIPT "route.js",
    "/web/search.js" SCRIPT "search.js",
    "/web/services.js" SCRIPT "services.js",
    "/web/sources.js" SCRIPT "sources.js",
    "/web/store.js" SCRIPT "store.js",
    "/web/table.js" SCRIPT "table.js",
    "/web/token.js" SCRIPT "token.js",
}

/// Returns whether a path is a file of the page.
pub(crate) fn is_page_file(path: &str) -> bool {
    FILES.iter().any(|(file_path, ..)| *file_path == path)
}

/// Returns a route for each file.
pub(crate) fn routes() -> Router<Arc<Admin>> {
    let mut router = Router::new();
    for &(path, content_type, text) in FILES {
        let respond = move |OriginalUri(uri): OriginalUri| {
            let text = if path == "/" { with_links(text, uri.path()) } else { Cow::Borrowed(text) };
            ready((headers(content_type), text))
        };
        router = router.route(path, get(respond));
    }
    router
}

/// Returns the page with links for its address, which differs from `/` in a service.
///
/// Browsers resolve links from the last `/` of the address. If other characters follow it, as in
/// `/swim`, the links begin with these.
fn with_links<'a>(html: &'a str, path: &str) -> Cow<'a, str> {
    let folder = path.rsplit('/').next().unwrap_or_default();
    if folder.is_empty() {
        return Cow::Borrowed(html);
    }
    let folder = folder.replace('&', "&amp;").replace('"', "&quot;");
    Cow::Owned(html.replace(r#""./web/"#, &format!(r#""./{folder}/web/"#)))
}

fn headers(content_type: &'static str) -> [(HeaderName, &'static str); 6] {
    [
        (header::CONTENT_TYPE, content_type),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
        // After an upgrade of the agent, a browser must not use the files of the old version.
        (header::CACHE_CONTROL, "no-cache"),
    ]
}

#[cfg(test)]
mod tests {
    use super::{FILES, is_page_file, with_links};

    #[test]
    fn all_files_are_served() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/web");
        for file in std::fs::read_dir(folder).unwrap() {
            let name = file.unwrap().file_name().into_string().unwrap();
            assert!(name == "index.html" || is_page_file(&format!("/web/{name}")), "{name}");
        }
    }

    #[test]
    fn links_fit_the_address_of_the_page() {
        let html = r#"<img src="./web/icon.svg">"#;
        for path in ["/", "/swim/", "/a/b/"] {
            assert_eq!(with_links(html, path), html);
        }
        assert_eq!(with_links(html, "/a/b"), r#"<img src="./b/web/icon.svg">"#);
        assert_eq!(with_links(html, r#"/"&"#), r#"<img src="./&quot;&amp;/web/icon.svg">"#);
    }

    #[test]
    fn no_script_turns_text_into_markup() {
        for (path, _, text) in FILES {
            for word in [
                "innerHTML",
                "outerHTML",
                "insertAdjacentHTML",
                "document.write",
                "eval(",
                "style=",
            ] {
                assert!(!text.contains(word), "{path}: {word}");
            }
        }
    }
}
