//! Sound inputs of each target, from which a fuzzer starts.

use belfry_proto::v1 as pb;
use belfry_server::codec::{decode_block, encode_block};
use prost::Message;

use crate::requests::methods;
use crate::{log_of, sound_log_file};

/// A recorded log and checkpoint of feature level 5.
const RECORDED: &str = include_str!("../../../../node/replica/src/codec/testdata/level_5.txt");

/// Sound inputs of a target; none for an unknown name.
pub fn seeds(target: &str) -> Vec<Vec<u8>> {
    match target {
        "cron" => cron(),
        "crontab" => vec![CRONTAB.as_bytes().to_vec()],
        "calendar_rule" => zoned(&CALENDAR_RULES),
        "systemd" => UNITS.map(Vec::from).into(),
        "on_calendar" => EVENTS.map(Vec::from).into(),
        "ics" => crate::ics::FILES.map(Vec::from).into(),
        "requests" => requests(),
        "stored" => {
            let plain =
                recorded("block").filter_map(|block| Some(encode_block(&decode_block(&block).ok()?).into()));
            recorded("entry").chain(recorded("block")).chain(plain).collect()
        }
        "log_file" => vec![sound_log_file(), Vec::new()],
        "commands" => logs(),
        _ => Vec::new(),
    }
}

const CRONTAB: &str = "MAILTO=a@b.c\nCRON_TZ=Europe/Berlin\n*/5 * * * * echo a\n@daily run%in\n0 3 1,15 * MON-FRI root x\n@reboot y\n~ ~ * * * z\n";

const CALENDAR_RULES: [&str; 6] = [
    "months=1,JUL days=-1,15 times=09:00,18:30:15",
    "weekdays=MON#1,SUN#-1,sat times=02:30",
    "years=2027,2028 months=2 month_days=29,-29 times=00:00,23:59:59",
    "workdays=1,10,-2 times=06:00",
    "weeks=2 from=2027-01-08 weekdays=FRI times=12:00",
    "days=13 weekdays=FRI times=01:30",
];

const UNITS: [&str; 4] = [
    "OnCalendar=daily\nPersistent=true\nRandomizedDelaySec=1h 30min\n[Service]\nExecStart=%h/a %n 100%% \\\n \"b c\"\n[Install]\nWantedBy=default.target",
    "OnBootSec=5min\nOnUnitActiveSec=1.5h\n[Service]\nType=oneshot\nUser=shop\nTimeoutSec=90\nEnvironment=\"A=b c\" D=\\t\nEnvironmentFile=-/e\nExecStartPre=-+/a $A ${D}x $$ ; :/b \\;\nExecStart=/c\nExecStartPost=/d",
    "OnUnitInactiveSec=2d\nUnit=b-c@d.service\n[Service]\n\n# /b-c@.service\n[Unit]\nAfter=network.target\nDescription=%p\n[Service]\nExecStart=/a %i %I {{ b }}\nRuntimeMaxSec=infinity",
    "OnCalendar=hourly\nAccuracySec=1h\n[Service]\nExecStart=/a\nDynamicUser=yes\nWorkingDirectory=-~\n\n# /a.timer.d/b.conf\n[Timer]\n; a comment\nOnCalendar=\nOnCalendar=4:00",
];

const EVENTS: [&str; 9] = [
    "quarterly",
    "*:0/15",
    "Mon..Fri,Sunday 8..18/2:30",
    "Fri *-*~07/1 18:00",
    "27,2028..2030-02-29 23:59:59 UTC",
    "Sat *-1/3-1..7 4:00:10,20",
    "*-*-1/2 02:30 Europe/Berlin",
    "weekly\n*-12~1..3",
    "@1800000000",
];

fn cron() -> Vec<Vec<u8>> {
    const EXPRESSIONS: [&str; 15] = [
        "* * * * *",
        "0 0/20 9 ? JAN-MAR 2-6 2027/2",
        "*/5 0-6/2,12 1,15 JAN-MAR MON#2",
        "0 30 2 * * SUN",
        "H H(1-5) L * *",
        "0 0 LW * 5L",
        "59 23 31 12 7",
        "0 0 31 2 *",
        "@every 90s",
        "@yearly",
        "15 2 29 2 MON",
        "0 0 15W * ?",
        "*/90 * * * *",
        "0 0 1 1 * 2030",
        "30 4 */2 * THU",
    ];
    zoned(&EXPRESSIONS)
}

/// Puts the byte of a zone before each text.
fn zoned(texts: &[&str]) -> Vec<Vec<u8>> {
    let zoned = |(zone, text): (usize, &&str)| [&[zone as u8], text.as_bytes()].concat();
    texts.iter().enumerate().map(zoned).collect()
}

/// Every method with an empty message, and some with a valid one.
fn requests() -> Vec<Vec<u8>> {
    let methods = methods();
    let number = |name: &str| {
        let found = methods.iter().position(|method| method.path.ends_with(name));
        u8::try_from(found.expect("a method of the contract")).expect("there are fewer than 256")
    };
    let of = |name: &str, message: Vec<u8>| [vec![number(name)], message].concat();
    let cron = pb::Cron { expression: "0 3 * * *".into(), ..Default::default() };
    let handler = pb::HandlerTarget { handler: "h".into(), payload: "p".into() };
    let schedule = pb::Schedule {
        timing: Some(pb::Timing {
            include: vec![pb::Rule { rule: Some(pb::rule::Rule::Cron(cron)) }],
            time_zone: "Europe/Berlin".into(),
            ..Default::default()
        }),
        target: Some(pb::Target { target: Some(pb::target::Target::Handler(handler)) }),
        policies: Some(pb::Policies { misfire_limit: 3, ..Default::default() }),
        priority: 3,
        ..Default::default()
    };
    let name = || "namespaces/default/schedules/s".to_owned();
    let create = pb::CreateScheduleRequest {
        parent: "namespaces/default".into(),
        schedule_id: "s".into(),
        schedule: Some(schedule.clone()),
        request_id: "r".into(),
        ..Default::default()
    };
    let update = pb::UpdateScheduleRequest {
        schedule: Some(pb::Schedule { name: name(), ..schedule }),
        update_mask: Some(prost_types::FieldMask { paths: vec!["priority".into()] }),
        ..Default::default()
    };
    let pause = pb::PauseScheduleRequest { name: name(), reason: "x".into(), ..Default::default() };
    let trigger = pb::TriggerScheduleRequest { name: name(), ..Default::default() };
    let runs =
        pb::ListRunsRequest { parent: name(), page_size: 10, page_token: "x".into(), ..Default::default() };
    let pool = pb::Pool { name: "pools/p".into(), slots: 1, ..Default::default() };
    let put = pb::PutPoolRequest { pool: Some(pool), ..Default::default() };
    let watch = pb::WatchRunsRequest { parent: name(), ..Default::default() };
    let list = pb::ListSchedulesRequest { parent: "namespaces/-".into(), ..Default::default() };
    let hello = pb::Hello {
        executor_id: "01M8D9CMX39FB94S4WF2AXT7NR".into(),
        slots: 2,
        handlers: vec!["h".into()],
        ..Default::default()
    };
    let hello = pb::ExecutorMessage { message: Some(pb::executor_message::Message::Hello(hello)) };
    let empty = (0..methods.len()).map(|number| vec![number as u8]);
    empty
        .chain([
            of("/CreateSchedule", create.encode_to_vec()),
            of("/UpdateSchedule", update.encode_to_vec()),
            of("/PauseSchedule", pause.encode_to_vec()),
            of("/TriggerSchedule", trigger.encode_to_vec()),
            of("/ListRuns", runs.encode_to_vec()),
            of("/PutPool", put.encode_to_vec()),
            of("/WatchRuns", watch.encode_to_vec()),
            of("/StreamSchedules", list.encode_to_vec()),
            // The byte 0 stands for one message.
            of("/Session", [vec![0], hello.encode_to_vec()].concat()),
        ])
        .collect()
}

/// The recorded lines of one kind.
fn recorded(kind: &str) -> impl Iterator<Item = Vec<u8>> + use<'_> {
    RECORDED.lines().filter_map(move |line| {
        let mut words = line.split(' ');
        (words.next() == Some(kind)).then(|| unhex(words.next().unwrap_or_default()))
    })
}

fn unhex(digits: &str) -> Vec<u8> {
    let byte = |at: usize| u8::from_str_radix(&digits[at..at + 2], 16).expect("it was recorded as such");
    (0..digits.len()).step_by(2).map(byte).collect()
}

/// The whole recorded log, and pieces of it that begin with an empty state.
fn logs() -> Vec<Vec<u8>> {
    let entries: Vec<Vec<u8>> = recorded("entry").collect();
    let whole = [entries.as_slice()];
    whole.into_iter().chain(entries.chunks(20)).map(|part| log_of(part.iter().map(Vec::as_slice))).collect()
}
