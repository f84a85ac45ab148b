//! Finds the method of a call: one that the contract declares, or one of a standard protocol.

pub(super) use belfry_proto::methods::{Kind, METHODS, Method, Needs, Place};

/// Stands for reflection, the watch on health, and unknown methods.
const OTHER: Method =
    Method { path: "other", place: Place::Here, kind: Kind::Stream, needs: Needs::Known, is_change: false };

/// Tells probes only that the node knows a leader.
const HEALTH: Method = Method { path: "/grpc.health.v1.Health/Check", needs: Needs::Nothing, ..OTHER };

/// Finds a method by its path.
pub(super) fn find(path: &str) -> &'static Method {
    let own = METHODS.iter().chain([&HEALTH]).find(|method| method.path == path);
    own.unwrap_or(&OTHER)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_method_is_found_as_the_contract_declares_it() {
        use {Kind::*, Needs::*, Place::*};
        for (name, needs, place, kind, is_change) in [
            ("ScheduleService/CreateSchedule", Edit, Leader, Call, true),
            ("ScheduleService/GetSchedule", View, LeaderUnlessStale, Call, false),
            ("RunService/CancelRun", Run, Leader, Call, true),
            ("RunService/WatchRuns", View, Here, Stream, false),
            ("AccountService/WhoAmI", Known, Here, Probe, false),
            ("AccountService/AddToken", Admin, Leader, Call, true),
            ("ClusterService/SaveSnapshot", Admin, Leader, Stream, false),
            ("ExecutorService/Session", Execute, Leader, Executor, false),
        ] {
            let found = find(&format!("/belfry.v1.{name}"));
            assert_eq!(
                (found.needs, found.place, found.kind, found.is_change),
                (needs, place, kind, is_change)
            );
        }
    }

    /// A follower would answer a missing method from its own, older state.
    #[test]
    fn the_table_has_every_method_of_the_contract() {
        let services = belfry_proto::descriptors().services();
        for service in services.filter(|service| service.package_name() == "belfry.v1") {
            for method in service.methods() {
                let path = format!("/{}/{}", service.full_name(), method.name());
                assert_eq!(find(&path).path, path);
            }
        }
    }

    #[test]
    fn everything_else_is_answered_here() {
        for path in ["/grpc.health.v1.Health/Watch", "/belfry.v1.ScheduleService/GetSchedule2", "", "/"] {
            assert_eq!(find(path), &OTHER, "{path}");
        }
    }
}
