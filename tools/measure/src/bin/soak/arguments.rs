//! Arguments of the soak test, and values derived from them.

use std::time::Duration;

/// Mean time until a stopped agent returns, in seconds.
const MEAN_RESTART_DELAY: f64 = 10.0;

/// Runs agents on loopback under churn, loss and partitions, and looks for anything that grows.
#[derive(Debug, Clone, clap::Parser)]
pub(crate) struct Arguments {
    /// Agents; three in four of them run at any time
    #[arg(long, default_value_t = 100)]
    pub(crate) agents: usize,
    /// Seconds of churn, in which memory is measured
    #[arg(long, default_value_t = 3_600)]
    pub(crate) seconds: u64,
    /// Seed of all random decisions
    #[arg(long, default_value_t = 1)]
    pub(crate) seed: u64,
    /// Percentage of agents that run all the time; slow growth shows only in them
    #[arg(long, default_value_t = 20)]
    pub(crate) staying: usize,
    /// Mean life of all other agents, in seconds
    #[arg(long, default_value_t = 25.0)]
    pub(crate) life: f64,
    /// Seconds until dead and left members are reaped
    #[arg(long, default_value_t = 120)]
    pub(crate) retention: u64,
    /// User events per second from the second quarter on; twenty times as many before
    #[arg(long, default_value_t = 2.0)]
    pub(crate) events: f64,
    /// Maximum growth of memory from the second to the last quarter, in percent
    #[arg(long, default_value_t = 2.0)]
    pub(crate) growth: f64,
    /// Do not encrypt packets
    #[arg(long)]
    pub(crate) plain: bool,
    /// Use QUIC with certificates; each pair of agents has a connection, so choose fewer agents
    #[arg(long, conflicts_with = "plain")]
    pub(crate) quic: bool,
    /// Run on virtual time and the in-memory network, without data directories
    #[arg(long)]
    pub(crate) virtual_time: bool,
    /// Run 24 agents for 40 seconds, with wider limits
    #[arg(long)]
    pub(crate) quick: bool,
}

impl Arguments {
    /// Applies the values of `--quick`. In so short a time few members are reaped and no table is
    /// full, so the limit of growth only detects extreme growth.
    pub(crate) fn completed(self) -> Self {
        match self.quick {
            false => self,
            true => Self {
                agents: 24,
                seconds: 40,
                staying: 25,
                life: 30.0,
                retention: 15,
                growth: 100.0,
                ..self
            },
        }
    }

    /// Returns the length of the churn.
    pub(crate) fn time(&self) -> Duration {
        Duration::from_secs(self.seconds)
    }

    /// Returns the number of agents that never stop by chance.
    pub(crate) fn always_running(&self) -> usize {
        (self.agents * self.staying).div_ceil(100).clamp(1, self.agents)
    }

    /// Returns the minimum number of lives for a valid run: the first ones, and a quarter of the
    /// expected number of later ones.
    pub(crate) fn min_lives(&self) -> u32 {
        let (agents, staying) = (self.agents as f64, self.always_running() as f64);
        (agents + (agents - staying) * self.seconds as f64 / (self.life + MEAN_RESTART_DELAY) / 4.0)
            as u32
    }

    /// Returns the time between two measurements: a run has some hundreds.
    pub(crate) fn pause(&self) -> Duration {
        (self.time() / 720).max(Duration::from_secs(1))
    }
}
