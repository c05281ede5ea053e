//! Decides when a node chooses its address again, and notices when the host loses it.
//!
//! An address that the node has chosen is provisional until a member on another host has reached it
//! there. Until then the node chooses at each check. A final address changes only by a loss, which
//! makes it provisional again, or by the return of a former one.
//!
//! Only an address that the host had at the start is watched. An advertised address may belong to a
//! NAT gateway. While the process is short of sockets, the last result holds.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use swim_transport::Shortage;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::discovery::Lookup;
use crate::driver::address::advertised::{self, look_up_seeds};
use crate::driver::address::choice::{Choice, choose_here};
use crate::driver::address::facts::{Facts, IPV4_WAIT, may_be_elsewhere};
use crate::driver::address::host::{has_address, has_network};
use crate::driver::address::mover::Mover;
use crate::driver::address::network_changes::NetworkChanges;
use crate::driver::address::start::FirstChoice;
use crate::driver::address::status::{Awaited, Rule, Status};
use crate::driver::input::{AddressChange, Input};
use crate::{MemberState, Members};

/// Pause between two checks. A member must be back within the tolerated pause.
const INTERVAL: Duration = Duration::from_millis(500);
/// Pause between two checks while nothing changes. They show a shortage of sockets before other
/// work fails.
const QUIET_INTERVAL: Duration = Duration::from_secs(5);
/// Shortest pause between two lookups of the seeds or of the advertised name.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(3);
/// Time after the start or a loss in which the network is expected to change. The first address
/// after a loss may be that of another interface, so it stays provisional for this time.
const SETTLING_TIME: Duration = Duration::from_secs(30);
/// Most addresses to which a node would return, and most members that it remembers after a loss.
const MAX_FORMER: usize = 8;
const MAX_REMEMBERED: usize = 64;

/// The address of a node, and the facts from which it was chosen.
pub(crate) struct AddressWatch {
    mover: Mover,
    is_bind_given: bool,
    advertise: Option<String>,
    seeds: watch::Receiver<Vec<String>>,
    facts: Facts,
    /// As the driver knows it.
    status: Status,
    /// Without the I/O of the runtime, the node cannot wait for reports of the kernel.
    has_io: bool,
}

/// The results of the checks so far, and the channels to the driver.
struct Findings {
    /// The addresses of the seeds, until the node has a final address for the first time.
    followed_seeds: Option<watch::Receiver<Vec<Lookup>>>,
    members: watch::Receiver<Members>,
    to: mpsc::Sender<Input>,
    /// The start or the last loss.
    since: Instant,
    /// Whether a check has ever found the address on this host.
    was_local: bool,
    is_lost: bool,
    /// Whether the last final address came with a network.
    had_network: bool,
    last_lookup: Instant,
    /// Why the node could not move the last time.
    last_error: String,
}

impl Findings {
    async fn send(&self, change: AddressChange) {
        // An error means that the driver has ended, and this task ends with it.
        let _ = self.to.send(Input::Address(change.into())).await;
    }

    /// Returns true if a lookup is due, which then counts as done. A node behind NAT that nobody
    /// reaches would ask forever, so its pauses grow.
    fn take_lookup(&mut self) -> bool {
        let pause = if self.is_lost { Duration::ZERO } else { self.since.elapsed() / 3 };
        let is_due = self.last_lookup.elapsed() >= pause.max(LOOKUP_INTERVAL);
        if is_due {
            self.last_lookup = Instant::now();
        }
        is_due
    }

    /// Waits for other seeds or members, while they can change the first address.
    async fn peers_changed(&mut self) {
        if let Some(seeds) = &mut self.followed_seeds {
            tokio::select! {
                biased;
                Ok(()) = seeds.changed() => return,
                Ok(()) = self.members.changed() => return,
                else => {}
            }
        }
        std::future::pending::<()>().await;
    }
}

/// Waits for the next check, and skips those before a `change`. A check at the moment of a change
/// would move the node whenever its address is removed and added again.
async fn skip_checks_until(change: impl Future<Output = ()>) {
    let start = Instant::now();
    if timeout(QUIET_INTERVAL, change).await.is_ok() {
        let since_skipped_check = start.elapsed().as_millis() % INTERVAL.as_millis();
        sleep(INTERVAL - Duration::from_millis(since_skipped_check as u64)).await;
    }
}

impl AddressWatch {
    pub(crate) fn new(
        first: FirstChoice,
        mover: Mover,
        seeds: watch::Receiver<Vec<String>>,
        has_io: bool,
    ) -> Self {
        let status = first.status();
        let FirstChoice { mut facts, advertise, is_bind_given, .. } = first;
        facts.first = Some(mover.watched().ip());
        facts.is_final = mover.bound.ip().is_unspecified() && advertise.is_some();
        let mut watch = Self { mover, is_bind_given, advertise, seeds, facts, status, has_io };
        watch.facts.is_final |= !watch.can_move();
        watch
    }

    /// Returns false if the address is fixed, or is none of the host's.
    pub(crate) fn is_needed(&self) -> bool {
        let ip = self.mover.watched().ip();
        !self.facts.is_final || (!ip.to_canonical().is_loopback() && has_address(ip) != Ok(false))
    }

    /// Returns the lookups of the start, if the first address is provisional.
    pub(crate) fn seeds_to_follow(&self) -> Option<Vec<Lookup>> {
        (!self.facts.is_final).then(|| self.facts.seeds.clone())
    }

    /// Returns false if the user has named the watched address.
    fn can_move(&self) -> bool {
        let literal = self.advertise.as_deref().and_then(advertised::literal);
        let is_advertised = literal.is_some_and(|it| it.ip() == self.mover.watched().ip());
        !is_advertised && (!self.is_bind_given || self.mover.bound.ip().is_unspecified())
    }

    /// Returns the latest lookups, without those of seeds that have been removed since.
    fn configured(&self, lookups: &mut watch::Receiver<Vec<Lookup>>) -> Vec<Lookup> {
        let mut lookups = lookups.borrow_and_update().clone();
        lookups.retain(|it| self.seeds.borrow().contains(&it.seed));
        lookups
    }

    /// Reports the changes of the address to the driver. Runs as long as the driver.
    pub(crate) async fn run(
        mut self,
        followed_seeds: Option<watch::Receiver<Vec<Lookup>>>,
        members: watch::Receiver<Members>,
        to: mpsc::Sender<Input>,
    ) {
        let mut found = Findings {
            followed_seeds,
            members,
            to,
            since: Instant::now(),
            was_local: has_address(self.mover.watched().ip()) == Ok(true),
            is_lost: false,
            had_network: false,
            last_lookup: Instant::now(),
            last_error: String::new(),
        };
        let mut changes = NetworkChanges::default();
        let mut is_quiet = false;
        loop {
            // No check can move such a node before it has a remote seed.
            if self.status.rule == Rule::NoRemoteSeed
                && self.mover.bound.ip().is_loopback()
                && let Some(seeds) = &mut found.followed_seeds
            {
                while !self.configured(seeds).iter().any(may_be_elsewhere) {
                    if seeds.changed().await.is_err() {
                        return;
                    }
                }
                is_quiet = false;
            }
            if is_quiet && self.has_io {
                skip_checks_until(async {
                    tokio::select! {
                        biased;
                        () = changes.next() => {}
                        () = found.peers_changed() => {}
                    }
                })
                .await;
            } else {
                sleep(INTERVAL).await;
            }
            let checked = self.check(&mut found).await;
            let is_settling = !self.facts.is_final && found.since.elapsed() < SETTLING_TIME;
            is_quiet = checked.is_ok() && !found.is_lost && !is_settling;
            if let Err(shortage) = checked {
                self.mover.resolver.shortages.note(shortage);
            }
        }
    }

    async fn check(&mut self, found: &mut Findings) -> Result<(), Shortage> {
        self.check_loss(found).await?;
        if !self.facts.is_final && (!self.can_move() || self.is_proved(found).await?) {
            let watched = self.mover.watched();
            tracing::debug!("the address {watched} is no longer provisional");
            self.make_final(found);
        }
        let may_return = self.can_move() && !self.facts.former.is_empty();
        let choice = if !self.facts.is_final || may_return {
            self.choose(found).await?
        } else {
            Choice::Stay
        };

        let (mut rule, mut awaited) = (self.status.rule, None);
        match choice {
            Choice::Wait(missing) => awaited = Some(missing),
            Choice::Stay if rule == Rule::NothingElse => rule = Rule::NoRemoteSeed,
            Choice::Stay | Choice::Take(..) => {}
        }
        let before = self.mover.watched().ip();
        match self.follow(choice, found).await {
            Ok(None) => {}
            Ok(Some(change)) => {
                found.send(change).await;
                (found.is_lost, awaited) = (false, None);
                self.undo_loss_if_back(found);
                if let Choice::Take(ip, chosen_by) = choice
                    && ip != before
                    && rule != Rule::Given
                {
                    rule = chosen_by;
                }
            }
            Err((missing, why)) => {
                awaited = Some(missing);
                if why != found.last_error {
                    tracing::warn!("cannot move to the new address of this host: {why}");
                    found.last_error = why;
                }
            }
        }
        self.report(rule, awaited, found).await;
        Ok(())
    }

    /// Notices that the host has lost the address, or has it again.
    async fn check_loss(&mut self, found: &mut Findings) -> Result<(), Shortage> {
        let watched = self.mover.watched();
        let (ip, is_local) = (watched.ip(), has_address(watched.ip())?);
        found.was_local |= is_local;
        if !found.was_local || found.is_lost != is_local {
            return Ok(());
        }
        found.is_lost = !is_local;
        if is_local {
            tracing::info!("this host has the address {ip} again");
            self.undo_loss_if_back(found);
        } else if self.can_move() {
            tracing::warn!("this host has lost the address {ip}: looking for a new one");
            self.handle_loss(found);
        } else {
            tracing::warn!(
                setting = "bind,advertise",
                "this host has lost the bound address {ip}: this agent sends nothing until it \
                 returns"
            );
        }
        found.send(AddressChange::Lost(found.is_lost.then_some(watched))).await;
        Ok(())
    }

    /// The members from before could lead back to an address that the present ones have left.
    fn make_final(&mut self, found: &mut Findings) {
        (self.facts.is_final, self.facts.lost) = (true, None);
        (self.facts.remembered, found.followed_seeds) = (Vec::new(), None);
        found.had_network = has_network(self.mover.watched().ip());
    }

    fn handle_loss(&mut self, found: &mut Findings) {
        let (facts, ip) = (&mut self.facts, self.mover.watched().ip());
        if facts.is_final {
            if facts.former.len() == MAX_FORMER {
                facts.former.remove(0);
            }
            facts.former.push(ip);
        }
        (facts.lost, facts.is_final, found.since) = (Some(ip), false, Instant::now());
    }

    /// If the node is back at a lost address, all is as before the loss.
    fn undo_loss_if_back(&mut self, found: &mut Findings) {
        let (facts, ip) = (&mut self.facts, self.mover.watched().ip());
        if let Some(position) = facts.former.iter().position(|former| *former == ip) {
            facts.former.truncate(position);
            self.make_final(found);
        } else if facts.lost == Some(ip) {
            facts.lost = None;
        }
    }

    /// Returns whether a member on another host has reached the provisional address.
    async fn is_proved(&self, found: &Findings) -> Result<bool, Shortage> {
        if found.is_lost || self.facts.lost.is_some() && found.since.elapsed() < SETTLING_TIME {
            return Ok(false);
        }
        // A successor without a network is probably a floating address, which only bridges a gap.
        if found.had_network && !has_network(self.mover.watched().ip()) {
            return Ok(false);
        }
        let (reply, member) = oneshot::channel();
        let _ = found.to.send(Input::ReachedBy(reply)).await;
        let Ok(Some(member)) = member.await else { return Ok(false) };
        // A member that reaches a loopback address is on this host, whatever it advertises.
        Ok(!self.mover.advertised.ip().is_loopback() && !has_address(member.ip())?)
    }

    /// Brings the facts up to date, and chooses.
    async fn choose(&mut self, found: &mut Findings) -> Result<Choice, Shortage> {
        if self.facts.is_final && !has_any(&self.facts.former)? {
            return Ok(Choice::Stay);
        }
        if let Some(seeds) = &mut found.followed_seeds {
            self.facts.seeds = self.configured(seeds);
        }
        let facts = &mut self.facts;
        facts.current = Some(self.mover.watched().ip());
        facts.can_wait_for_ipv4 &= found.since.elapsed() < IPV4_WAIT;
        let members = found.members.borrow_and_update().clone();
        facts.live = others(&members, |state| state.is_live()).collect();
        if facts.lost.is_some() {
            let dead = others(&members, |state| state == MemberState::Dead);
            let known = Vec::from_iter(facts.live.iter().copied().chain(dead).take(MAX_REMEMBERED));
            if !known.is_empty() {
                facts.remembered = known;
            }
        }
        let choice = choose_here(facts)?;
        if found.is_lost && matches!(choice, Choice::Wait(_)) && found.take_lookup() {
            // The members may have moved to another network too.
            let seeds = self.seeds.borrow().clone();
            facts.seeds = look_up_seeds(&seeds, &self.mover.resolver).await;
            return choose_here(facts);
        }
        Ok(choice)
    }

    /// Moves to the chosen address, if that is another one.
    async fn follow(
        &mut self,
        choice: Choice,
        found: &mut Findings,
    ) -> Result<Option<AddressChange>, (Awaited, String)> {
        let mover = &mut self.mover;
        let chosen = if let Choice::Take(ip, _) = choice { Some(ip) } else { None };
        let bound = chosen.map_or(mover.bound, |ip| mover.bound_at(ip));
        let is_wildcard = bound.ip().is_unspecified();
        let advertised = match (&self.advertise, chosen) {
            (None, chosen) => chosen,
            (Some(_), _) if self.facts.is_final && bound == mover.bound => None,
            (Some(given), _) if bound != mover.bound || found.is_lost && is_wildcard => {
                Some(mover.resolve(given, bound).await?)
            }
            // A name may follow a new lease late. Any other result may be that of a NAT gateway.
            (Some(given), Some(ip))
                if ip != mover.advertised.ip() && !is_wildcard && found.take_lookup() =>
            {
                mover.resolve(given, bound).await.ok().filter(|named| *named == ip)
            }
            (Some(_), _) => None,
        };
        match advertised {
            Some(advertised) => mover.move_to(bound, advertised).await,
            None => Ok(None),
        }
    }

    /// Passes a new status to the driver. A node with a usable address waits for nothing.
    async fn report(&mut self, mut rule: Rule, awaited: Option<Awaited>, found: &Findings) {
        if rule == Rule::NoRemoteSeed && awaited.is_some() {
            rule = Rule::NothingElse;
        }
        let awaited = awaited.filter(|_| found.is_lost || rule == Rule::NothingElse);
        if (rule, awaited) == (self.status.rule, self.status.awaited) {
            return;
        }
        // A loss and a failed move have their own lines.
        if let Some(awaited @ (Awaited::Ipv4 | Awaited::Allowed(_) | Awaited::Private)) = awaited {
            tracing::warn!(setting = "bind", "this agent waits for {awaited}");
        }
        let status = Status::new(rule, &self.facts.scope, self.advertise.is_some());
        self.status = Status { awaited, ..status };
        found.send(AddressChange::Status(self.status.clone())).await;
    }
}

fn has_any(addresses: &[IpAddr]) -> Result<bool, Shortage> {
    addresses.iter().try_fold(false, |has_one, ip| Ok(has_one || has_address(*ip)?))
}

/// Returns the addresses of the other members in some states.
fn others(
    members: &Members,
    is_wanted: fn(MemberState) -> bool,
) -> impl Iterator<Item = SocketAddr> {
    let others = members.views().iter().filter(|it| it.name() != members.local().name);
    others.filter(move |it| is_wanted(it.state())).map(|it| it.address())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn skipped_checks_delay_no_change() {
        for (change, check) in [(0, 500), (499, 500), (501, 1_000), (4_900, 5_000), (9_000, 5_000)]
        {
            let start = Instant::now();
            skip_checks_until(sleep(Duration::from_millis(change))).await;
            assert_eq!(start.elapsed(), Duration::from_millis(check), "change at {change} ms");
        }
    }
}
