//! Whole systems that need neither root nor a browser. All files are one program: it is linked once, and its tests run side by side.

mod access;
mod audit;
mod business_days;
mod chains;
mod channel_commands;
mod comments;
mod docs;
mod executor_access;
mod fairness;
mod imports;
mod items;
mod jobs;
mod ordinary_jobs;
mod orphans;
mod owner_commands;
mod repair;
mod requests;
mod rest;
mod service;
mod traces;
mod watchers;

mod archives {
    mod history;
}

mod members {
    mod membership;
}

mod restores {
    mod releases;
    mod snapshots;
}
