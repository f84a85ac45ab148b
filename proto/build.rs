//! Compiles the contract with protox (a protobuf compiler in Rust), so that no protoc is needed.
//!
//! The build also writes the table of methods (see `src/methods.rs`). It fails for a method whose option
//! `belfry.v1.method` is missing or contradicts itself.

use std::collections::BTreeSet;

use protox::prost_reflect::{DescriptorPool, DynamicMessage, MethodDescriptor};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto");
    let mut compiler = protox::Compiler::new(["proto"])?;
    compiler.include_imports(true).open_files(FILES)?;
    let out = std::path::PathBuf::from(std::env::var("OUT_DIR")?);
    std::fs::write(out.join("comments.bin"), comments(&mut compiler))?;
    std::fs::write(out.join("methods.rs"), methods(&compiler.descriptor_pool())?)?;
    // Keep the compiler's own encoding: the types of prost drop the paths of methods over HTTP.
    std::fs::write(out.join("descriptors.bin"), compiler.encode_file_descriptor_set())?;
    tonic_prost_build::configure()
        .bytes(".") // payloads are shared, not copied
        .btree_map(".") // deterministic encoding of everything that is stored
        .extern_path(".google.rpc", "::tonic_types::pb") // as error details have it
        .boxed(".belfry.v1.Completion.output_file") // most have none, and a storm moves many
        .boxed(".belfry.v1.Completion.sequel")
        .boxed(".belfry.v1.ScheduleStatus.words") // only on request
        .boxed(".belfry.v1.Schedule.each") // most have none
        .boxed(".belfry.v1.ScheduleStatus.items")
        .boxed(".belfry.v1.ScheduleStatus.deadline")
        .boxed(".belfry.v1.ScheduleStatus.ownership")
        .boxed(".belfry.v1.Concern.card")
        .boxed(".belfry.v1.Run.missed_deadline")
        .boxed(".belfry.v1.ScheduleStatus.consequences")
        .boxed(".belfry.v1.Run.consequences")
        .boxed(".belfry.v1.DismissDebtResponse.consequences")
        .boxed(".belfry.v1.Calendar.consequences")
        .boxed(".belfry.v1.Backfill.consequences")
        .boxed(".belfry.v1.BatchSchedulesResponse.Result.consequences")
        .build_transport(false) // see `connect!` in src/lib.rs
        .codec_path("crate::Codec") // see src/codec.rs
        .compile_fds(compiler.file_descriptor_set())?;
    Ok(())
}

/// The comments of the public files, as a set of descriptors that has nothing else.
fn comments(compiler: &mut protox::Compiler) -> Vec<u8> {
    let mut set = compiler.include_source_info(true).file_descriptor_set();
    compiler.include_source_info(false);
    set.file.retain(|file| file.package() == "belfry.v1");
    for file in &mut set.file {
        let mut info = file.source_code_info.take().unwrap_or_default();
        info.location.retain(|location| location.leading_comments.is_some());
        for location in &mut info.location {
            location.span.clear();
            location.leading_detached_comments.clear();
            location.trailing_comments = None;
        }
        let name = file.name.take();
        *file = prost_types::FileDescriptorProto { name, source_code_info: Some(info), ..Default::default() };
    }
    prost::Message::encode_to_vec(&set)
}

/// The source of `METHODS`, and of `Mutation` for each request with an id.
fn methods(contract: &DescriptorPool) -> Result<String, String> {
    let (mut rows, mut mutations) = (String::new(), BTreeSet::new());
    for service in contract.services().filter(|service| service.package_name() == "belfry.v1") {
        for method in service.methods() {
            let path = format!("/{}/{}", service.full_name(), method.name());
            let fields =
                fields(&method).map_err(|why| format!("{path} {why}: see belfry/v1/options.proto"))?;
            rows += &format!("    Method {{ path: {path:?}, {fields} }},\n");
            if method.input().get_field_by_name("request_id").is_some() {
                mutations.insert(format!("mutation!({});\n", method.input().name()));
            }
        }
    }
    let table = format!("/// The methods of `belfry.v1`.\npub static METHODS: &[Method] = &[\n{rows}];\n");
    Ok(table + &String::from_iter(mutations))
}

/// The fields of a `Method` that follow from its option.
fn fields(method: &MethodDescriptor) -> Result<String, &'static str> {
    let row = |needs: &str, place: &str, kind: &str, is_change: bool| {
        format!("needs: Needs::{needs}, place: Place::{place}, kind: Kind::{kind}, is_change: {is_change}")
    };
    // Executors in other languages are generated from its file alone, so that file cannot import the option.
    if method.full_name() == "belfry.v1.ExecutorService.Session" {
        return Ok(row("Execute", "Leader", "Executor", false));
    }
    let option = method.parent_pool().get_extension_by_name("belfry.v1.method").expect("it is imported");
    let options = method.options();
    let rule = options.get_extension(&option);
    let rule = rule.as_message().expect("the option is a message");
    let needs = match choice(rule, "right").as_str() {
        "ANY_ACCOUNT" => "Known",
        "VIEW" => "View",
        "RUN" => "Run",
        "EDIT" => "Edit",
        "ADMIN" => "Admin",
        _ => return Err("needs the option `belfry.v1.method` with a `right`"),
    };
    let place = match choice(rule, "place").as_str() {
        "ANY_NODE" => "Here",
        "LEADER" => "Leader",
        "LEADER_UNLESS_STALE" => "LeaderUnlessStale",
        _ => return Err("needs the option `belfry.v1.method` with a `place`"),
    };
    let is_set = |flag| rule.get_field_by_name(flag).is_some_and(|value| value.as_bool() == Some(true));
    let kind = match (method.is_client_streaming() || method.is_server_streaming(), is_set("probe")) {
        (false, false) => "Call",
        (false, true) => "Probe",
        (true, false) => "Stream",
        (true, true) => return Err("is a stream, and cannot be a `probe`"),
    };
    let has = |field| method.input().get_field_by_name(field).is_some();
    // A check changes nothing, but shows what only a run would show.
    let has_right_to_change = matches!(needs, "Run" | "Edit") && method.name() != "CheckSchedule";
    let looks_like_change = has_right_to_change || has("request_id") || has("validate_only");
    match is_set("change") {
        true if place != "Leader" || kind != "Call" => {
            Err("is a `change`, and must be a plain call to the LEADER")
        }
        // The account of an export needs no right to run anything. Its calls move only the place of its own archive.
        true if needs == "View" && method.parent_service().name() != "ArchiveService" => {
            Err("is a `change`, and needs a higher right than VIEW")
        }
        false if looks_like_change => {
            Err("has the right or the request of a change, and needs `change: true`")
        }
        is_change => Ok(row(needs, place, kind, is_change)),
    }
}

/// The name of the value of an enum field.
fn choice(rule: &DynamicMessage, field: &str) -> String {
    let set = rule.fields().find(|(set, _)| set.name() == field);
    let value = set.and_then(|(field, value)| field.kind().as_enum()?.get_value(value.as_enum_number()?));
    value.map_or_else(String::new, |value| value.name().to_owned())
}

const FILES: [&str; 14] = [
    "belfry/v1/schedules.proto",
    "belfry/v1/runs.proto",
    "belfry/v1/coverage.proto",
    "belfry/v1/timeline.proto",
    "belfry/v1/executors.proto",
    "belfry/v1/resources.proto",
    "belfry/v1/cluster.proto",
    "belfry/v1/accounts.proto",
    "belfry/v1/audit.proto",
    "belfry/v1/channels.proto",
    "belfry/v1/repair.proto",
    "belfry/v1/overview.proto",
    "belfry/v1/owners.proto",
    "belfry/v1/archives.proto",
];
