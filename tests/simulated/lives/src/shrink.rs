//! Shrinks a failed life: acts and options are left out while it fails in the same way.

use crate::draw::{Act, Verb};
use crate::life::live;

/// The golden script of the smallest life that was found. Its header has the breach.
pub(crate) fn script(acts: Vec<Act>, level: u32, kind: &str) -> String {
    let acts = shrink(acts, |acts| live(acts, level).breach.is_some_and(|breach| breach.kind == kind));
    let story = live(&acts, level);
    let breach = story.breach.as_ref().expect("equal acts give equal lives");
    let script = format!("# {kind}: {}\n{}", breach.details.replace('\n', "\n# "), story.commands());
    // A script that makes the core panic has no results.
    std::panic::catch_unwind(|| crate::script::play(story.world(), &script)).unwrap_or(script)
}

fn shrink(mut acts: Vec<Act>, fails: impl Fn(&[Act]) -> bool) -> Vec<Act> {
    loop {
        let former = acts.clone();
        for place in (0..acts.len()).rev() {
            if let Some(smaller) = smaller_at(&acts, place).into_iter().find(|acts| fails(acts)) {
                acts = smaller;
            }
        }
        if acts == former {
            return acts;
        }
    }
}

/// The lives that lack one act or one of its options. A creation can also come later, which saves instants.
fn smaller_at(acts: &[Act], place: usize) -> Vec<Vec<Act>> {
    if acts[place].verb == Verb::Ordinary {
        return Vec::new();
    }
    let mut all = vec![[&acts[..place], &acts[place + 1..]].concat()];
    for option in acts[place].options.keys() {
        let mut plainer = acts.to_vec();
        plainer[place].options.remove(option);
        all.push(plainer);
    }
    if acts[place].verb == Verb::Create && acts[place].at + 10 <= acts[acts.len() - 1].at {
        let mut later = acts.to_vec();
        later[place..].iter_mut().for_each(|act| act.at = act.at.max(acts[place].at + 10));
        all.push(later);
    }
    all
}
