//! A small node gives freed memory back at once, and a large one keeps the allocator's default.

use belfry_tests::cluster::Setup;

async fn purge_delay(memory_gib: u64) -> anyhow::Result<Option<String>> {
    let setup = Setup::new(1).environment(1, "BELFRY_MEMORY_BYTES", (memory_gib << 30).to_string());
    let cluster = setup.start().await?;
    cluster.wait_for_leader().await?;
    let variables = std::fs::read(format!("/proc/{}/environ", cluster.pids()[0]))?;
    let variables = String::from_utf8_lossy(&variables);
    Ok(variables.split('\0').find_map(|it| it.strip_prefix("MIMALLOC_PURGE_DELAY=")).map(str::to_owned))
}

#[tokio::test]
async fn only_a_small_node_starts_again_with_a_short_purge_delay() -> anyhow::Result<()> {
    assert_eq!(purge_delay(1).await?.as_deref(), Some("10"));
    assert_eq!(purge_delay(5).await?, None, "this test needs a machine with more than 4 GiB");
    Ok(())
}
