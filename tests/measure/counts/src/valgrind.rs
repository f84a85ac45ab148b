//! Starts valgrind's tools and reads their files: callgrind for instructions, DHAT for allocations.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use anyhow::Context as _;
use serde::Deserialize;

use crate::stages::{ByStage, STAGES, stage_of};
use crate::work::COUNTED;

/// The depth to which call stacks are followed: more than a debug build has.
const DEPTH: u32 = 300;
/// The entries of the allocator. Its instructions are left out: `belfry` has another one, which DHAT cannot observe.
const ALLOCATOR: [&str; 3] = ["__rust_alloc", "__rust_dealloc", "__rust_realloc"];
/// Keeps glibc from copying and filling with `rep`, which callgrind counts as one instruction for each byte.
const TUNABLES: &str =
    "glibc.cpu.x86_rep_movsb_threshold=0x10000000:glibc.cpu.x86_rep_stosb_threshold=0x10000000";

/// The command that writes `file` for [`instructions`], still without a program.
pub fn callgrind(file: &Path) -> Command {
    let mut command = Command::new("valgrind");
    command.env("GLIBC_TUNABLES", TUNABLES);
    // Mangled names keep the instances of a generic function apart.
    command.args(["--quiet", "--tool=callgrind", "--demangle=no", "--separate-recs=1"]);
    let mangled: Vec<_> = COUNTED.split("::").map(|part| format!("{}{part}", part.len())).collect();
    command.arg(format!("--toggle-collect=*{}*", mangled.concat()));
    command.arg(format!("--callgrind-out-file={}", file.display()));
    command
}

/// The command that writes `file` for [`allocations`], still without a program.
pub fn dhat(file: &Path) -> Command {
    let mut command = Command::new("valgrind");
    command.args(["--quiet", "--tool=dhat", "--read-inline-info=no"]);
    command.args([format!("--num-callers={DEPTH}"), format!("--dhat-out-file={}", file.display())]);
    command
}

/// Reads the instructions from a file of callgrind.
///
/// The file has calls and no whole stacks, which would take gigabytes. So a function without a stage hands its cost up
/// to its callers, in proportion to the cost of their calls, until it reaches a stage.
pub fn instructions(text: &str) -> anyhow::Result<ByStage> {
    let functions = call_graph(text)?;
    let mut counts = [0.0; STAGES.len()];
    let mut costs: BTreeMap<&str, f64> = functions.iter().map(|(id, it)| (*id, it.own_cost)).collect();
    for _ in 0..DEPTH {
        for (id, cost) in std::mem::take(&mut costs) {
            let function = &functions[id];
            if let Some(stage) = function.stage {
                counts[stage] += cost;
            } else if !function.is_allocator {
                let all: f64 = function.callers.iter().map(|(_, part)| part).sum();
                for &(caller, part) in &function.callers {
                    *costs.entry(caller).or_default() += cost * part / all;
                }
            }
        }
    }
    Ok(counts.map(|count: f64| count.round() as u64))
}

#[derive(Default)]
struct Function<'a> {
    stage: Option<usize>,
    is_allocator: bool,
    own_cost: f64,
    /// The id of each caller, and the cost of its calls.
    callers: Vec<(&'a str, f64)>,
}

/// The functions by id.
///
/// `fn=(7) name` begins a function, and `fn=(7)` does so once the name is known. Lines with a position and a cost follow.
/// `cfn=` names a callee in the same way, and the cost after `calls=` is that of the calls to it.
fn call_graph(text: &str) -> anyhow::Result<BTreeMap<&str, Function<'_>>> {
    let mut functions = BTreeMap::<&str, Function<'_>>::new();
    let mut current = "";
    let mut callee = "";
    let mut is_call = false;
    for line in text.lines() {
        if let Some((key @ ("fn" | "cfn"), value)) = line.split_once('=') {
            let (id, name) = value.split_once(' ').unwrap_or((value, ""));
            functions.entry(id).or_insert_with(|| {
                let name = format!("{:#}", rustc_demangle::demangle(name));
                let is_allocator = ALLOCATOR.iter().any(|entry| name.contains(entry));
                Function { stage: stage_of(&name), is_allocator, ..Function::default() }
            });
            if key == "fn" { current = id } else { callee = id }
        } else if line.starts_with("calls=") {
            is_call = true;
        } else if line.starts_with(|first: char| first.is_ascii_digit() || "+-*".contains(first)) {
            let cost = line.split_whitespace().nth(1).unwrap_or("0");
            let cost: f64 = cost.parse().with_context(|| format!("callgrind wrote `{line}`"))?;
            if !is_call {
                functions.entry(current).or_default().own_cost += cost;
            } else if cost > 0.0 && callee != current {
                functions.entry(callee).or_default().callers.push((current, cost));
            }
            is_call = false;
        }
    }
    Ok(functions)
}

/// Reads the allocations and their bytes from a file of DHAT.
pub fn allocations(text: &str) -> anyhow::Result<(ByStage, ByStage)> {
    #[derive(Deserialize)]
    struct File {
        #[serde(rename = "pps")]
        stacks: Vec<Stack>,
        #[serde(rename = "ftbl")]
        functions: Vec<String>,
    }
    #[derive(Deserialize)]
    struct Stack {
        #[serde(rename = "tbk")]
        blocks: u64,
        #[serde(rename = "tb")]
        bytes: u64,
        #[serde(rename = "fs")]
        functions: Vec<usize>,
    }
    let file: File = serde_json::from_str(text).context("the file of DHAT is not readable")?;
    let stages: Vec<_> = file.functions.iter().map(|name| stage_of(name)).collect();
    let is_counted: Vec<_> = file.functions.iter().map(|name| name.contains(COUNTED)).collect();
    let (mut blocks, mut bytes) = (ByStage::default(), ByStage::default());
    for stack in &file.stacks {
        if stack.functions.iter().any(|&at| is_counted[at])
            && let Some(stage) = stack.functions.iter().find_map(|&at| stages[at])
        {
            blocks[stage] += stack.blocks;
            bytes[stage] += stack.bytes;
        }
    }
    Ok((blocks, bytes))
}
