//! `belfry kubernetes`: the steps that the Helm chart runs in Jobs. The image has no other program.
//!
//! Each step works in the namespace of its pod, and may be repeated.
//!
//! Jobs do these steps so that the nodes need no access to Kubernetes. The executors' account is made by an ordinary
//! Job, because a hook after the installation would wait for executors that wait for their token.

mod account;
mod prepare;

use std::collections::BTreeMap;
use std::fmt::Display;

use belfry_kube::access::{Access, ClusterAccess};
use belfry_kube::api::{Api, ApiError};
use belfry_kube::metadata::{Metadata, Object};
use clap::Subcommand;
use serde::Deserialize;
use serde_json::json;

use super::{Context, converse};
use crate::exit::{Exit, Failure};

#[derive(Debug, Subcommand)]
pub(crate) enum KubernetesCommand {
    /// Before an installation or an upgrade: refuse one that is unsafe, make the cluster key, and remove the members of pods that will go.
    Prepare(prepare::PrepareArgs),
    /// Give an account exactly these permissions, and keep a valid token of it in a Secret.
    Account(account::AccountArgs),
}

pub(crate) fn run(context: &Context, command: KubernetesCommand) -> Result<(), Failure> {
    converse(async {
        let namespace = Namespace::of_this_pod()?;
        match command {
            KubernetesCommand::Prepare(args) => prepare::run(context, &namespace, &args).await,
            KubernetesCommand::Account(args) => account::run(context, &namespace, &args).await,
        }
    })
}

/// A namespace of Kubernetes.
struct Namespace {
    api: Api,
    name: String,
}

impl Namespace {
    fn of_this_pod() -> Result<Self, Failure> {
        let access = Access::of(&ClusterAccess::Pod).map_err(|error| Failure::usage(error.to_string()))?;
        let name = access.namespace.clone();
        let name = name.ok_or_else(|| Failure::usage("the pod's service account has no file `namespace`"))?;
        Ok(Self { api: Api::new(access), name })
    }

    /// Creates a Secret with one file. Returns false if a Secret of this name exists.
    ///
    /// The Secret has no label of the release, because Argo CD prunes objects that have one and are not in Git.
    async fn create_secret(&self, name: &str, file: &str, content: &str) -> Result<bool, Failure> {
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": {file: content},
        });
        match self.api.create::<Secret>(&self.name, &secret).await {
            Ok(_) => Ok(true),
            Err(error) if error.is_already_there() => Ok(false),
            Err(error) => Err(cannot(format_args!("create the Secret {name}"), &error)),
        }
    }
}

#[derive(Deserialize)]
struct Secret {
    metadata: Metadata,
    /// The files, in Base64.
    #[serde(default)]
    data: BTreeMap<String, String>,
}

impl Object for Secret {
    const API: &'static str = "/api/v1";
    const PLURAL: &'static str = "secrets";

    fn metadata(&self) -> &Metadata {
        &self.metadata
    }
}

fn cannot(what: impl Display, error: &ApiError) -> Failure {
    Failure::new(Exit::Failed, format!("cannot {what}: {error}"))
}
