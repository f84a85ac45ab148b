//! Lives: a seed draws a few schedules and a bad night, and an operator then follows the printed steps.
//!
//! ```text
//!   seed ──► draw ──► acts ──► life: leader, executors, people, operator ──► State::apply
//!                      ▲                 │ commands of people, and the work that was really done
//!                    shrink ◄─ breach ◄─ witness
//! ```
//!
//! Every command is a line of the core's golden scripts, so a failed life is a script of that kind.

#[allow(dead_code, unreachable_pub, reason = "shared with the simulation of clusters")]
#[path = "../../sim/src/chance.rs"]
mod chance;
mod draw;
mod life;
#[allow(dead_code, reason = "shared with the tests of the core")]
#[path = "../../../../node/core/tests/script/mod.rs"]
mod script;
mod shrink;
#[cfg(test)]
mod tests;
mod witness;

use std::collections::BTreeMap;
use std::process::ExitCode;

use clap::Parser;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Simulates bad nights on the state machine, and prints failures as golden scripts.
#[derive(Parser)]
struct Flags {
    /// The first seed.
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// The number of seeds. Each has one life with ideal jobs, and one with ordinary jobs.
    #[arg(long, default_value_t = 1000)]
    seeds: u64,
    /// Play only the lives with ordinary jobs.
    #[arg(long)]
    ordinary: bool,
    /// Play only the lives that draw this setting, such as `window-policy`.
    #[arg(long, value_name = "SETTING")]
    with: Option<String>,
    /// The feature level. Some lives begin below it, and rise to it.
    #[arg(long, default_value_t = belfry_core::FEATURE_LEVEL)]
    level: u32,
    /// The number of scripts to print for each kind of failure.
    #[arg(long, default_value_t = 1)]
    scripts: usize,
    /// Stop at the first failure of this invariant.
    #[arg(long, value_name = "ID")]
    until: Option<String>,
}

fn main() -> ExitCode {
    let flags = Flags::parse();
    // A panic becomes a breach. Shrinking would print it hundreds of times.
    std::panic::set_hook(Box::new(|_| {}));
    let mut failed = BTreeMap::<&str, Vec<u64>>::new();
    let mut lives = 0;
    let both = |seed| [(seed, draw::acts(seed)), (seed, draw::ordinary_acts(seed))];
    for (seed, acts) in (flags.from..flags.from + flags.seeds).flat_map(both) {
        let draws = |setting: &str| acts.iter().any(|act| act.options.contains_key(setting));
        if (flags.ordinary && acts[0].verb != draw::Verb::Ordinary)
            || !flags.with.as_deref().is_none_or(draws)
        {
            continue;
        }
        lives += 1;
        let Some(breach) = life::live(&acts, flags.level).breach else { continue };
        let seeds = failed.entry(breach.kind).or_default();
        seeds.push(seed);
        if seeds.len() <= flags.scripts {
            println!("# Seed {seed}.\n{}", shrink::script(acts, flags.level, breach.kind));
        }
        if flags.until.as_ref().is_some_and(|id| breach.kind.starts_with(id)) {
            break;
        }
    }
    for (kind, seeds) in &failed {
        eprintln!("{kind}: {} lives, first {:?}", seeds.len(), &seeds[..seeds.len().min(5)]);
    }
    eprintln!("{lives} lives, {} failed", failed.values().map(Vec::len).sum::<usize>());
    if failed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
