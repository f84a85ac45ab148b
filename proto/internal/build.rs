//! Compiles the contract between nodes with protox, so that no protoc is needed.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto");
    let files = ["raft", "command", "state", "notify"].map(|name| format!("belfry/internal/v1/{name}.proto"));
    let mut compiler = protox::Compiler::new(["proto"])?;
    tonic_prost_build::configure()
        .bytes(".") // payloads are shared, not copied
        .btree_map(".") // deterministic encoding of everything that is stored
        .boxed(".belfry.internal.v1.Change.details") // most have none, and a checkpoint moves many
        .boxed(".belfry.internal.v1.Object.archive")
        .codec_path("belfry_proto::Codec")
        .compile_fds(compiler.open_files(files)?.file_descriptor_set())?;
    Ok(())
}
