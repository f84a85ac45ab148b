//! Whole systems. All files are one program: it is linked once, and its tests run side by side.

mod access;
mod audit;
mod backlog;
mod causes;
mod channel_commands;
mod comments;
mod crash;
mod docs;
mod endings;
mod executor_access;
mod failover;
mod faults;
mod jobs;
mod logins;
mod membership;
mod notify;
mod page;
mod recovery;
mod requests;
mod rest;
mod service;
mod slow_link;
mod strangers;
mod timers;
mod traces;
mod watchers;
