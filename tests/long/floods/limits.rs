//! The small form of `overload limits`. It judges refusals, runs and sizes. Times need an idle machine.

use belfry_tests::limits::{self, Scale, Trial};

async fn check(trial: Trial) {
    let figures = Box::pin(limits::run(&[trial], Scale::SMALL)).await.unwrap();
    assert!(figures.accepted > 0 && figures.refused > 0 && figures.runs > 0, "{figures:?}");
    assert!(figures.snapshot_bytes < Scale::SMALL.memory_bytes() / 2, "{figures:?}");
}

pub(crate) async fn items_times_size() {
    check(Trial::ItemsSize).await;
}

pub(crate) async fn items_times_links() {
    check(Trial::ItemsLinks).await;
}

pub(crate) async fn depth_times_width() {
    check(Trial::DepthWidth).await;
}

pub(crate) async fn parameters_times_triggers() {
    check(Trial::ParamsTriggers).await;
}

pub(crate) async fn repair_of_items_times_links() {
    let figures = Box::pin(limits::run(&[Trial::Repair], Scale::SMALL)).await.unwrap();
    assert_eq!((figures.refused, figures.runs), (0, 2 * 40 + 4));
}

pub(crate) async fn running_sets_times_items() {
    let figures = Box::pin(limits::run(&[Trial::RunningSets], Scale::SMALL)).await.unwrap();
    assert_eq!((figures.accepted, figures.refused), (12, 0));
}
