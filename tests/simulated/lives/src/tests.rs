//! The gate's share of lives, and checks of the simulation itself.

use std::collections::BTreeSet;
use std::ops::Range;

use belfry_core::FEATURE_LEVEL;
use belfry_proto::methods::METHODS;

use crate::{draw, life, shrink};

fn check(seeds: Range<u64>) {
    check_drawn(draw::acts, seeds);
}

fn check_drawn(draw: fn(u64) -> Vec<draw::Act>, seeds: Range<u64>) {
    for seed in seeds {
        let acts = draw(seed);
        if let Some(breach) = life::live(&acts, FEATURE_LEVEL).breach {
            panic!("seed {seed} fails:\n{}", shrink::script(acts, FEATURE_LEVEL, breach.kind));
        }
    }
}

#[test]
fn the_first_lives_keep_all_invariants() {
    check(0..700);
}

#[test]
fn further_lives_keep_all_invariants() {
    check(700..1400);
}

#[test]
fn lives_of_ordinary_jobs_keep_all_invariants() {
    check_drawn(draw::ordinary_acts, 0..700);
}

/// The rules of level 8 keep the promise only for ideal jobs.
#[test]
fn the_faults_of_level_8_are_found() {
    let mut missing = BTreeSet::from([
        "EFFECT-1",
        "EFFECT-2",
        "EFFECT-3: done work runs again",
        "EFFECT-3: work that may be done runs again",
        "EFFECT-3: work is doubled unsaid",
        "EFFECT-5",
    ]);
    let mut breaches = (0..5000).filter_map(|seed| life::live(&draw::ordinary_acts(seed), 8).breach);
    while !missing.is_empty() {
        let breach = breaches.next().unwrap_or_else(|| panic!("no life shows {missing:?}"));
        missing.retain(|kind| !breach.kind.starts_with(kind));
    }
}

/// The rules of level 9 take no kill and no trigger for a sign of work, forget the time that an edit leaves out, and let a stopped
/// repair go on.
#[test]
fn the_faults_of_level_9_are_found() {
    let mut missing = BTreeSet::from([
        "EFFECT-1",
        "EFFECT-3: done work runs again",
        "EFFECT-3: work that may be done runs again",
        "EFFECT-6: a stopped repair",
        "EFFECT-6: periods begin out of order",
    ]);
    let mut breaches = (0..5000).filter_map(|seed| life::live(&draw::ordinary_acts(seed), 9).breach);
    while !missing.is_empty() {
        let breach = breaches.next().unwrap_or_else(|| panic!("no life shows {missing:?}"));
        missing.retain(|kind| !breach.kind.starts_with(kind));
    }
}

/// `--after-failures 3` must not hide a failure that an `--owes each` schedule waits for.
#[test]
fn a_life_with_a_tolerant_channel_and_a_strict_link() {
    check(8_000_337..8_000_338);
}

#[test]
fn a_life_in_which_two_linked_schedules_delete_themselves_at_once() {
    check(8_000_448..8_000_449);
}

#[test]
fn a_life_in_which_an_item_returns_at_an_instant_that_then_moves() {
    check(229_905_355..229_905_356);
    check_drawn(draw::ordinary_acts, 229_905_355..229_905_356);
}

#[test]
fn a_life_in_which_a_deleted_item_reports_after_its_repair() {
    check_drawn(draw::ordinary_acts, 355_055_752..355_055_753);
}

#[test]
fn a_life_that_stops_a_repair_of_two_branches() {
    check(56_210_742..56_210_743);
}

#[test]
fn lives_with_rare_crossings_of_chains_and_remedies() {
    let pruned_merge = 70_047_412;
    let wait_behind_released_runs = 70_212_542;
    let unknown_rerun_of_removed_item = 70_261_648;
    let stale_plan_given_twice = 70_355_221;
    for seed in
        [pruned_merge, wait_behind_released_runs, unknown_rerun_of_removed_item, stale_plan_given_twice]
    {
        check(seed..seed + 1);
    }
}

#[test]
fn lives_with_rare_crossings_of_edits_and_waiting_runs() {
    let link_to_items_without_instants = 500_000_406;
    let dismissed_merge_becomes_stale = 500_015_098;
    let forecast_of_owes_each = 500_015_221;
    let return_before_a_chore = 500_040_519;
    let input_at_second_instant = 402_577_523;
    check_both(&[
        link_to_items_without_instants,
        dismissed_merge_becomes_stale,
        forecast_of_owes_each,
        return_before_a_chore,
        input_at_second_instant,
    ]);
}

#[test]
fn lives_with_restored_work_downstream_of_a_repair() {
    check_both(&[26_033_475, 21_016_008, 70_085_698]);
}

#[test]
fn a_life_whose_true_input_comes_after_two_wrong_verdicts() {
    check_both(&[70_103_247]);
}

#[test]
fn a_life_whose_input_is_a_merged_instant_without_a_row() {
    check(25_087_074..25_087_075);
}

#[test]
fn a_life_that_triggers_a_removed_item_with_work_in_doubt() {
    check_drawn(draw::ordinary_acts, 25_091_661..25_091_662);
}

#[test]
fn lives_whose_empty_roster_gets_a_host_at_last() {
    check_both(&[45_028_726, 47_006_313]);
}

#[test]
fn a_life_that_says_each_while_a_restore_hides_an_unknown_shared_run() {
    check_both(&[50_044_615]);
}

#[test]
fn a_life_whose_item_returns_to_a_retired_list() {
    check_both(&[39_035_711]);
}

#[test]
fn lives_whose_late_input_comes_from_a_trigger_or_a_returned_schedule() {
    check_both(&[39_002_683, 37_027_023]);
}

#[test]
fn lives_whose_forecast_reads_the_rows_of_undecided_or_repeated_periods() {
    check_both(&[50_027_038, 62_086_564]);
}

#[test]
fn a_life_that_repeats_a_chain_whose_skipped_row_is_dropped() {
    check_both(&[62_065_827]);
}

#[test]
fn a_life_whose_stale_plan_has_a_window_inside_another() {
    check_both(&[48_017_394]);
}

#[test]
fn a_life_whose_resume_joins_other_periods_to_one_with_a_new_key() {
    check_both(&[90_752_694]);
}

#[test]
fn a_life_whose_resumed_item_is_absent_in_the_pause_of_its_list() {
    check_both(&[100_227_765]);
}

#[test]
fn a_life_that_triggers_a_paused_period_after_a_restore() {
    check_both(&[110_127_611]);
}

#[test]
fn lives_that_remove_an_item_beside_a_pause() {
    check_both(&[160_067_513, 161_032_665, 180_171_065, 180_790_329]);
}

#[test]
fn a_life_whose_time_in_doubt_has_the_work_of_a_deleted_item() {
    check_both(&[163_079_257]);
}

#[test]
fn lives_that_remove_an_item_during_a_hand_over() {
    check_both(&[164_121_945, 165_098_393, 165_123_033, 165_224_761, 201_406_169]);
}

#[test]
fn lives_whose_restore_lies_between_owed_work_and_its_downstream() {
    check_both(&[201_337_305, 210_174_009, 214_399_609]);
}

#[test]
fn a_life_whose_merged_run_meets_an_excused_trigger() {
    check_both(&[140_012_253]);
}

fn check_both(seeds: &[u64]) {
    for seed in seeds {
        check(*seed..seed + 1);
        check_drawn(draw::ordinary_acts, *seed..seed + 1);
    }
}

#[test]
fn lives_whose_downstream_run_needs_a_deleted_item() {
    check_both(&[500_451_234, 600_036_794, 600_069_076]);
}

#[test]
fn lives_whose_lost_trigger_fails_after_its_repeat() {
    check_both(&[500_085_489, 500_092_945, 500_481_688]);
}

#[test]
fn a_life_whose_failed_trigger_meets_an_empty_list() {
    check_both(&[500_115_199]);
}

#[test]
fn a_life_whose_clean_up_waits_while_a_trigger_does_the_work() {
    check_both(&[500_286_914]);
}

#[test]
fn lives_whose_stale_plan_has_upstream_work_that_is_refused_or_fails() {
    check_both(&[500_291_450, 500_391_397, 600_064_162]);
}

#[test]
fn lives_in_which_a_paused_item_returns() {
    check_both(&[500_260_843, 500_400_815, 500_262_833]);
}

#[test]
fn lives_whose_input_is_the_time_of_a_deleted_namesake() {
    check_both(&[500_470_315, 600_200_207]);
}

#[test]
fn lives_that_repeat_a_trigger_with_a_window() {
    check_both(&[600_285_840, 600_332_678, 600_353_693, 600_452_749]);
}

#[test]
fn a_life_whose_input_comes_after_a_restore() {
    check_both(&[600_139_756]);
}

#[test]
fn a_life_that_asks_for_a_second_instant_during_the_repair_of_the_first() {
    check_both(&[600_384_038]);
}

#[test]
fn a_life_whose_item_returns_while_a_repeat_holds_its_absence() {
    check_both(&[600_427_765]);
}

#[test]
fn lives_whose_lost_attempt_meets_a_raise_or_a_roll_back() {
    check_both(&[600_098_727, 600_192_029, 600_431_474]);
}

#[test]
fn a_life_that_dismisses_between_two_restored_instants() {
    check_both(&[710_002_844]);
}

#[test]
fn lives_whose_input_has_no_row_of_its_own() {
    check_both(&[710_003_596, 720_005_674]);
}

#[test]
fn a_life_whose_clean_up_meets_the_repair_of_an_earlier_period() {
    check_both(&[720_019_706]);
}

#[test]
fn lives_whose_retired_job_misses_an_instant_that_has_no_work() {
    check_both(&[600_064_511, 600_165_647, 600_383_775]);
}

#[test]
fn lives_whose_stale_run_is_longer_than_its_new_input() {
    check_both(&[600_135_048, 600_139_792]);
}

#[test]
fn a_life_whose_trigger_passes_a_row_before_an_edit_is_undone() {
    check_drawn(draw::ordinary_acts, 70_057_335..70_057_336);
}

/// Level 7 excuses the time of an automatic pause, and passes no owed time downstream. A raise changes neither.
#[test]
fn lives_whose_raise_leaves_the_past_as_it_is() {
    for seed in [7489, 8709] {
        check(seed..seed + 1);
    }
}

/// The rules of level 7 still replay, with their faults. A witness that finds none of them has gone blind.
#[test]
fn the_faults_of_level_7_are_found() {
    let mut missing = BTreeSet::from([
        "AFTER-1: a run for a failure begins without one",
        "AFTER-1: a run begins before its input",
        "EXCUSE-1: work never runs",
        "EXCUSE-1: failed work is dropped",
        "MANUAL-1",
    ]);
    let mut breaches = (0..5000).filter_map(|seed| life::live(&draw::acts(seed), 7).breach);
    while !missing.is_empty() {
        let breach = breaches.next().unwrap_or_else(|| panic!("no life shows {missing:?}"));
        missing.retain(|kind| !breach.kind.starts_with(kind));
    }
}

#[test]
fn a_life_is_a_golden_script() {
    // The second life begins at a former level, and raises it.
    for (seed, raises) in [(1, 0), (4, 2)] {
        let story = life::live(&draw::acts(seed), FEATURE_LEVEL);
        let script = crate::script::play(story.world(), &story.commands());
        let begins = story.lines.iter().filter(|line| line.contains(" begin "));
        assert_eq!(script.matches("begun t").count(), begins.count());
        assert_eq!(script.matches("  feature level ").count(), raises);
    }
}

#[test]
fn every_setting_and_verb_of_the_contract_is_drawn() {
    let mut lives = (0..3000).map(|seed| life::live(&draw::acts(seed), FEATURE_LEVEL));
    let mut commands = String::new();
    let mut listed = BTreeSet::new();
    for line in
        include_str!("../contract.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
    {
        let (names, text) = line.split_once(" -> ").unwrap_or((line, ""));
        while !commands.contains(text) {
            let story =
                lives.next().unwrap_or_else(|| panic!("no command has `{text}`, so {names} is never drawn"));
            commands += &story.lines.join("\n");
        }
        listed.extend(names.split_whitespace().map(str::to_owned));
    }
    let mut contract = BTreeSet::new();
    add_settings("belfry.v1.Schedule", &listed, &mut contract);
    for method in METHODS.iter().filter(|method| method.is_change) {
        let service = method.path.split(['.', '/']).nth(3).unwrap();
        contract.insert(if listed.contains(service) { service } else { method.name() }.to_owned());
    }
    let differing: Vec<_> = contract.symmetric_difference(&listed).collect();
    assert!(differing.is_empty(), "contract.txt and the contract differ in {differing:?}");
}

/// Adds the fields of a message that users write. A field that is not listed stands for its own fields or values.
fn add_settings(message: &str, listed: &BTreeSet<String>, found: &mut BTreeSet<String>) {
    let message = belfry_proto::descriptors().get_message_by_name(message).unwrap();
    for field in message.fields().filter(|field| !belfry_proto::marks(field).output_only) {
        let name = format!("{}.{}", message.name(), field.name());
        let kind = field.kind();
        if listed.contains(&name) {
            found.insert(name);
        } else if let Some(values) = kind.as_enum() {
            found.extend(values.values().skip(1).map(|value| value.name().to_owned()));
        } else if let Some(inner) = kind.as_message().filter(|it| it.package_name() == "belfry.v1") {
            add_settings(inner.full_name(), listed, found);
        } else {
            found.insert(name);
        }
    }
}
