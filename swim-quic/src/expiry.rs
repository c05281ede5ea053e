//! Logs the problems of the node's own certificate.

use std::sync::Arc;
use std::time::Duration;

use swim_transport::CertificateProblem;
use tokio::time::{Instant, sleep};

use crate::endpoint::Shared;

/// Pause between two checks.
const PERIOD: Duration = Duration::from_secs(2);
/// Pause between two lines about the same problem.
const DAY: Duration = Duration::from_secs(86_400);

/// Logs each problem when it begins, and then once a day. Never returns.
pub(crate) async fn warn(shared: Arc<Shared>) {
    let mut logged = None;
    loop {
        let identity = shared.identity();
        let problem = identity.problem();
        let kind = problem.as_ref().map(|it| (std::mem::discriminant(it), identity.expires()));
        if logged.is_none_or(|(at, was): (Instant, _)| was != kind || at.elapsed() >= DAY) {
            logged = Some((Instant::now(), kind));
            match problem {
                Some(CertificateProblem::ExpiresSoon(text)) => tracing::warn!("{text}"),
                Some(problem) => tracing::error!("{problem}"),
                None => {}
            }
        }
        sleep(PERIOD).await;
    }
}
