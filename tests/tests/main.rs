//! Whole systems that need neither root nor a browser. All files are one program: it is linked once, and its tests run side by side.

mod access;
mod audit;
mod business_days;
mod chains;
mod channel_commands;
mod comments;
mod crash;
mod docs;
mod executor_access;
mod failover;
mod fairness;
mod faults;
mod items;
mod jobs;
mod membership;
mod ordinary_jobs;
mod owner_commands;
mod recovery;
mod releases;
mod repair;
mod requests;
mod rest;
mod service;
mod slow_link;
mod traces;
mod watchers;
