# shellcheck shell=bash disable=SC2016 # a command is expanded when it runs
# All steps of the gate and of the night tier. .ci/steps.sh explains the words.

# Preparations.

preparation tools '.ci/needs'
with tools preparation host-tools '.ci/needs --all'
with tools preparation python-tools 'client/python/check.sh tools'
# The second command adds the suites that the first leaves out.
preparation build "cargo test --workspace --locked --no-run && cargo test --workspace --locked --no-run --test '*'"
preparation program 'tests/harness/belfry.sh'
preparation optimised 'cargo build --release --locked -p belfry-cli -p belfry-tests --bins'
preparation planted-sim 'tests/simulated/planted.sh sim'
preparation planted-lives 'tests/simulated/planted.sh lives'
with host-tools python-tools preparation wheel 'client/python/check.sh build'
preparation npm-package 'client/typescript/check.sh build'
preparation old-examples 'tests/long/upgrades/examples.sh'

# Each gate.

always strays '.ci/strays'
always formatting 'cargo fmt --all --check'
with build always lints '.ci/clippy'
with tools python-tools always script-lints '.ci/lint-scripts'
with tools always tree '.ci/tree'
with tools always tiers '.ci/tiers'
always gate '.ci/test'
always site 'deploy/site/build.sh'
with build always tests 'cargo test --workspace --locked --no-fail-fast'
# At the lowest priority a seed can wait ten minutes for a processor, which is no hang.
with build always simulation '"$(tests/harness/program.sh sim)" --fixed --seconds 20 --watchdog-seconds 2400'
with build always conformance '.ci/suite conformance'
with build tools always cluster '.ci/suite cluster'
with build tools always faults '.ci/suite faults crash failover kill log slow slow_link stall partition disk checkpoint clock --skip=after_a_failed_write'
with build tools always loop-devices '.ci/suite faults power --only=after_a_failed_write'
# These tests mostly wait for timers, so two halves run side by side.
with build tools python-tools always accidents 'tests/run tests/cluster/restores/test_set_back.py &
    tests/run tests/cluster --ignore=tests/cluster/{archives,restores/test_set_back.py} || { wait; false; }; wait $!'
with build always rolling '.ci/suite long rolling'

# Parts, with their files and those of their contract. The night tier finds a change of the node that breaks a part all the same.

api='proto/proto proto/src'
released='tests/harness/releases/examples.sh tests/harness/releases/last'
sdk="$api client/every-field.txt tests/sdks/conformance/src proto/executors.md $released"
# The server, and all that it is built from.
server='node proto Cargo.toml Cargo.lock'
rust_sdk='client/sdk/src client/sdk/Cargo.toml proto/trust node/schedule/src node/text node/timing/src Cargo.lock'
python_tools='client/python/requirements.txt client/python/pyproject.toml'
harness="tests/harness/python tests/conftest.py tests/pyproject.toml tests/run $python_tools"
cli=client/cli/src/commands
executor="client/executor/src client/sdk/src/executor $cli/executor"

with program wheel part python 'client/python/check.sh test' \
    "$sdk $rust_sdk client/python client/cli/tests/data/calendars docs/python.md docs/services.md $harness"
with program npm-package part typescript 'client/typescript/check.sh test' \
    "$sdk client/typescript tests/long/deploys/billing.mts deploy/release.sh"
with program part go 'client/go/check.sh' "$sdk client/go docs/go.md docs/receivers/*.go tests/sdks/http/apps/*.go docs/services.md deploy/release.sh"
with program host-tools part java 'client/java/check.sh' "$sdk client/java docs/spring.md"
# The step `conformance` has the Rust SDK.
with program wheel part python-conformance 'client/python/check.sh conformance' "$server"
with program npm-package part typescript-conformance 'client/typescript/check.sh conformance' "$server"
with program part go-conformance 'client/go/check.sh conformance' "$server"
with program host-tools part java-conformance 'client/java/check.sh conformance' "$server"
with program tools part guest 'tests/sdks/guest/check.sh' \
    "Cargo.toml Cargo.lock proto client/sdk node/schedule node/text node/timing tests/sdks/guest deploy/release.sh"
with program old-examples part rust-examples '.ci/suite long examples' \
    "$api client/sdk tests/long/upgrades/examples.* tests/harness/rust/examples.rs $released"
with program wheel npm-package part clients 'tests/run tests/sdks/clients' \
    "$api $rust_sdk client/python/belfry client/python/src client/typescript/src client/typescript/tests/ask.mts tests/sdks/clients $harness
    client/typescript/tests/serve.mts client/go client/java/pom.xml client/java/sdk node/server/src/leader/session*"
with program wheel part customers 'tests/run tests/sdks/http/test_customers.py' \
    "$api $rust_sdk client/executor/src/signed client/python/belfry client/python/src tests/sdks/http docs/customers.md docs/http.md docs/receivers $harness"

with host-tools part dashboard 'node/page/check.sh' "$api node/page tests/hosts/provider tests/hosts/page"
with program host-tools part browser '.ci/suite hosts page causes logins' \
    "$api node/page node/server/src/web node/server/src/issuers tests/hosts/page* tests/hosts/causes.rs tests/hosts/logins.rs
    tests/harness/rust/browser.rs tests/harness/rust/prefix.rs tests/harness/rust/provider.rs tests/hosts/provider"
with program host-tools part docker '.ci/suite hosts endings proxies users namespaces' \
    "$executor tests/hosts/endings.rs tests/hosts/proxies.rs tests/hosts/users.rs tests/hosts/namespaces.rs"
with program host-tools part channels '.ci/suite hosts notify receivers' \
    "node/server/src/notify node/server/src/outbound node/diagnosis/src/incidents tests/hosts/notify.rs tests/hosts/receivers.rs
    tests/harness/rust/receivers.rs tests/hosts/receivers"
with program part security '.ci/suite long securing strangers' \
    'proto/trust node/server/src/access node/server/src/transport tests/long/upgrades/securing.rs tests/long/floods/strangers.rs tests/harness/rust/securing.rs'
with program host-tools part timers '.ci/suite hosts timers' 'client/import/src/systemd node/timing/src tests/hosts/timers.rs'
with program host-tools python-tools part cron 'tests/hosts/cron/run' \
    "client/import $cli/import $executor node/core/src/rules/schedules/hand_overs.rs node/diagnosis/src/now/cron_hosts.rs deploy/systemd deploy/package* docs/cron.md tests/hosts/cron
    tests/harness/releases/*-marks.tar.gz $harness"
with program tools python-tools part archive 'tests/cluster/archives/install.sh && tests/run tests/cluster/archives' \
    "$api $cli/archive tests/cluster/archives docs/history.md deploy/history $harness"
with program host-tools part kubernetes 'tests/hosts/kubernetes/run' \
    "tests/hosts/kubernetes $harness deploy/helm deploy/kubernetes deploy/image client/kube client/import/src $executor
    $cli/kubernetes node/server/src/admin node/server/src/config
    node/replica/src/raft/members.rs node/replica/src/raft/bootstrap.rs node/replica/src/raft/joining.rs"
with program host-tools part packages 'deploy/package-check.sh' \
    "deploy/package* deploy/systemd $cli/completion.rs $cli/manual.rs node/server/src/config Cargo.lock"
with host-tools part deploy 'deploy/check.sh' 'deploy .github Cargo.toml'
with python-tools part release 'deploy/release/check.sh' "deploy/release deploy/release.sh $python_tools"
part licences '.ci/deny' '.ci/deny deny.toml Cargo.lock *Cargo.toml'

# Only at night.

with build nightly fresh-cases 'cargo test --workspace --locked --no-fail-fast --tests'
# The README's test command. The last three clocks pass a full hour, midnight and the end of a month while the tests run.
# One test compares the clock with the kernel's boot time, which no library can shift.
for clock in 03-33=03:33 20-07=20:07 08-29=08:29:45 hour=14:59:45 midnight=23:59:45 month-end=month-end; do
    with build nightly "clock-${clock%=*}" \
        "cargo test --workspace --locked --no-fail-fast --config \"target.'cfg(unix)'.runner = ['tests/long/clocks/at', '${clock#*=}']\" \
        -- --skip this_process_takes_something"
done
nightly fresh-seeds '"$(tests/harness/program.sh sim)" --from "$BELFRY_TEST_SEED" --seeds 1000 --minutes 10'
nightly slow-disks '"$(tests/harness/program.sh sim)" --from "$BELFRY_TEST_SEED" --seeds 13 --slow'
nightly fresh-lives '"$(tests/harness/program.sh lives)" --from "$BELFRY_TEST_SEED" --seeds 10000'
with planted-sim nightly planted-in-clusters 'tests/simulated/sim/mutations/run'
with planted-lives nightly planted-in-lives 'tests/simulated/lives/mutations/run'

with program npm-package nightly node-hosts 'client/typescript/hosts/check.sh'
with program host-tools nightly receivers 'tests/sdks/http/run'
with program wheel npm-package nightly rollout 'tests/long/deploys/run'
with program nightly go-trial 'client/go/check.sh trial'
with program host-tools nightly java-trial 'tests/run tests/long/deploys/spring.py'
with program host-tools python-tools nightly cron-crashes 'tests/hosts/cron/run --long'

preparation last-release 'tests/harness/releases/program.sh'
with program last-release nightly upgrade 'tests/long/upgrades/upgrade.sh --rounds 2 --schedules 200'
with program python-tools last-release nightly cli 'tests/run tests/long/upgrades/test_released.py'
with program python-tools last-release nightly script 'tests/run tests/long/upgrades/script.py'
with program host-tools python-tools last-release nightly cron-upgrade 'tests/hosts/cron/run --upgrade'
with program last-release nightly first-key \
    '"$(tests/harness/program.sh rolling)" --from "$(tests/harness/releases/program.sh)" --secure --schedules 200'
with program tools last-release nightly held-level 'tests/run tests/long/upgrades/held_level.py'
with program host-tools last-release nightly chart 'tests/hosts/kubernetes/run --long -k test_chart'
with program host-tools nightly many-cronjobs 'tests/hosts/kubernetes/run --long -k test_cronjobs'
with program host-tools nightly kubernetes-guides 'tests/hosts/kubernetes/run --long -k "not test_chart and not test_cronjobs"'

with optimised tools nightly three-years 'BELFRY_BINARY=target/release/belfry tests/run tests/long/years/years.py'
with program tools nightly power-cuts 'tests/cluster/faults/powercut.sh 40'
with program nightly small-floods '.ci/suite long backlog hosts limits plans'
for load in flood backlog teams limits repair asleep 'quota --memory-mib 2048' 'churn --seconds 600'; do
    with optimised nightly "overload-${load%% *}" "target/release/overload $load"
done
# The first team fills the history, and the others fill the memory that is left. Five teams take nearly all of it.
for filler in items-frequency failures reminders; do
    with optimised nightly "mix-$filler" "target/release/overload limits --together items-output $filler $filler $filler $filler $filler size"
done
with optimised nightly long-rolling 'target/release/rolling'
with optimised nightly export-load 'BELFRY_BINARY=target/release/belfry tests/run tests/long/years/load.py --rounds 1'

# Replicas that are built alike agree on a wrong answer: a compiler that optimises has given one (node/core/src/data/tables/bitset.rs).
nightly core-optimised 'cargo test --release --locked -p belfry-core'
nightly macos '.ci/macos'
with host-tools nightly benchmarks 'cargo test --locked --profile dev -p belfry-bench --features measure --lib'
nightly rust-advisories '.ci/deny advisories'
nightly other-advisories '.ci/advisories'

# The groups of the night tier. Each must end within 40 minutes, without its preparations.

group sdks python typescript go java guest rust-examples clients customers
group protocol {python,typescript,go,java}-conformance
group hosts dashboard browser docker channels security timers cron archive kubernetes packages deploy release licences
group seeds fresh-cases fresh-seeds slow-disks fresh-lives
group clocks clock-{03-33,08-29,20-07}
group midnights clock-{hour,midnight,month-end}
group cluster-bugs planted-in-clusters
group rule-bugs planted-in-lives
group trials go-trial java-trial node-hosts receivers
group rollouts rollout
group upgrades upgrade cli script first-key
group downgrades held-level
group helm chart
group guides kubernetes-guides
group cronjobs many-cronjobs
group hand-overs cron-crashes cron-upgrade
group years three-years power-cuts
group floods small-floods overload-{flood,backlog,teams,repair}
group limits overload-limits
group mixes mix-{items-frequency,failures,reminders}
group reminders overload-{asleep,quota}
group endurance long-rolling
group load overload-churn export-load
group builds core-optimised macos benchmarks
group advisories rust-advisories other-advisories
