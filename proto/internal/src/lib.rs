//! The messages between nodes, and of everything stored: `belfry.internal.v1`, as generated code.
//!
//! This contract only grows: an old log must keep its meaning for ever, and nodes of two releases work side by side during
//! a rolling deploy. It is a crate of its own so that the SDK's packages do not contain it.

#![allow(missing_docs, clippy::all, reason = "the code is generated")]

tonic::include_proto!("belfry.internal.v1");
