//! Accounts and their tokens.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::sync::Arc;
use std::time::Duration;

use belfry_core::account::{
    Account, Person, REPORTS_FOR, Right, SESSIONS_MAX, SESSIONS_OF_HOLDER_MAX, Session, SessionKind,
    TOKENS_MAX, Token, TokenHash,
};
use belfry_core::change::Note;
use belfry_core::object::{Declared, ObjectName};
use belfry_core::state::Restoration;
use belfry_core::{Action, Command, FEATURE_LEVEL, LogPosition, Rejection, State, UnixMillis};

/// A state, and the place of its last entry.
struct Log {
    state: State,
    index: u64,
}

impl Log {
    fn at_level(level: u32) -> Self {
        let mut log = Self { state: State::default(), index: 0 };
        log.apply(0, Action::RaiseFeatureLevel(level)).unwrap();
        log
    }

    fn apply(&mut self, now: i64, action: Action) -> Result<(), Rejection> {
        self.index += 1;
        let at = LogPosition { term: 1, index: self.index };
        let command = Command { now: UnixMillis(now), request: None, note: None, action };
        self.state.apply(at, command).outcome.map(drop)
    }

    fn put(&mut self, now: i64, declared: Declared) -> Result<(), Rejection> {
        self.apply(now, Action::PutObject { declared, expected: None })
    }

    fn account(&mut self, name: &str) {
        let namespaces = [("shop".into(), Right::View)].into();
        let account = Account { name: name.into(), namespaces, ..Account::default() };
        self.put(0, Declared::Account(Arc::new(account))).unwrap();
    }

    fn token(&mut self, now: i64, account: &str, number: u8, lasts: Option<i64>) -> Result<(), Rejection> {
        self.put(now, token(account, number, lasts))
    }
}

fn token(account: &str, number: u8, lasts: Option<i64>) -> Declared {
    Declared::Token(Token {
        account: account.into(),
        hash: [number; 32],
        cluster_key: [1; 16],
        created_at: UnixMillis(0),
        expires_at: lasts.map(UnixMillis),
        session: None,
    })
}

#[test]
fn tokens_go_with_their_account() {
    let mut log = Log::at_level(FEATURE_LEVEL);
    let unknown = log.token(0, "ben", 1, None).unwrap_err();
    assert_eq!(unknown, Rejection::ObjectNotFound { name: ObjectName::Account("ben".into()) });
    log.account("ben");
    log.account("anna");
    log.token(0, "ben", 1, None).unwrap();
    log.token(0, "anna", 2, None).unwrap();
    assert_eq!(log.token(0, "anna", 1, None), Err(Rejection::TokenTaken));
    // Other rights leave the tokens as they are.
    log.account("ben");
    assert_eq!(log.state.token(&[1; 32]).unwrap().account, "ben");
    log.apply(0, Action::DeleteObject { name: ObjectName::Account("ben".into()), expected: None }).unwrap();
    log.account("ben");
    assert_eq!(log.state.token(&[1; 32]), None, "another ben has other tokens");
    assert_eq!(log.state.tokens().count(), 1);
    log.apply(0, Action::DeleteObject { name: ObjectName::Token("anna".into(), [2; 32]), expected: None })
        .unwrap();
    assert_eq!(log.state.token(&[2; 32]), None);
}

#[test]
fn an_account_has_eight_tokens_and_those_that_are_spent_make_room() {
    let mut log = Log::at_level(FEATURE_LEVEL);
    log.account("ben");
    for number in 1..=8 {
        log.token(0, "ben", number, (number == 1).then_some(10)).unwrap();
    }
    assert_eq!(TOKENS_MAX, 8);
    let full = Err(Rejection::TooManyTokens { account: "ben".into() });
    assert_eq!(log.token(0, "ben", 9, None), full);
    assert_eq!(log.token(11, "ben", 9, None), full, "it may still report the ends of runs");
    // A repetition needs no room.
    log.token(11, "ben", 8, None).unwrap();
    let spent = i64::try_from(REPORTS_FOR.as_millis()).unwrap() + 10;
    log.token(spent, "ben", 9, None).unwrap();
    assert_eq!(log.state.token(&[1; 32]), None);
    assert_eq!(log.state.tokens_of("ben").count(), 8);
    assert_eq!(REPORTS_FOR, Duration::from_secs(86_400));
}

fn hash(number: usize) -> TokenHash {
    std::array::from_fn(|index| number.to_le_bytes().get(index).copied().unwrap_or(0xff))
}

/// A session of a browser that began at the instant `number`.
fn session(number: usize, account: &str, subject: &str, parent: Option<TokenHash>) -> Token {
    let (issuer, key, name, accounts) = Default::default();
    let person = Some(Arc::new(Person { issuer, key, subject: subject.into(), name, accounts }));
    Token {
        account: "".into(),
        hash: hash(number),
        cluster_key: [1; 16],
        created_at: UnixMillis(number as i64),
        expires_at: Some(UnixMillis(100_000)),
        session: Some(Arc::new(Session {
            kind: SessionKind::Browser,
            parent,
            account: account.into(),
            person,
        })),
    }
}

impl Log {
    fn begin(&mut self, session: Token) -> Result<(), Rejection> {
        self.put(0, Declared::Token(session))
    }

    fn sessions_of(&self, holder: &str) -> usize {
        self.state.sessions().filter(|(_, session)| session.holder() == holder).count()
    }
}

#[test]
fn session_1_a_session_ends_with_its_parent() {
    let mut log = Log::at_level(FEATURE_LEVEL);
    log.account("ben");
    log.token(0, "ben", 1, None).unwrap();
    log.begin(session(1, "ben", "", Some([1; 32]))).unwrap();
    log.begin(session(2, "ben", "", Some(hash(1)))).unwrap();
    log.begin(session(3, "ops", "anna", None)).unwrap();
    assert_eq!(log.begin(session(3, "ops", "anna", None)), Ok(()));
    assert_eq!(log.begin(session(3, "ops", "carl", None)), Err(Rejection::TokenTaken));
    assert_eq!(
        (log.state.tokens().count(), log.state.tokens_of("ben").count(), log.sessions_of("ben")),
        (1, 1, 2)
    );

    log.apply(0, Action::DeleteObject { name: ObjectName::Account("ben".into()), expected: None }).unwrap();
    assert_eq!((log.sessions_of("ben"), log.sessions_of("anna")), (0, 1));
    let orphan = log.begin(session(4, "ben", "", Some([1; 32])));
    assert!(matches!(orphan, Err(Rejection::ObjectNotFound { .. })));
    let later = Token { expires_at: Some(UnixMillis(200_000)), ..session(5, "ops", "carl", None) };
    log.put(100_000, Declared::Token(later)).unwrap();
    assert_eq!((log.sessions_of("anna"), log.sessions_of("carl")), (0, 1));

    let (at, now) = (LogPosition { term: 2, index: log.index }, UnixMillis(100_000));
    log.state.begin_anew(&Restoration {
        is_paused: false,
        former_cluster: "former".into(),
        drop_tokens: false,
        at,
        now,
    });
    assert_eq!(log.state.sessions().count(), 0, "a restore brings back no session");
}

#[test]
fn session_2_nobody_pushes_out_the_sessions_of_others() {
    let mut log = Log::at_level(FEATURE_LEVEL);
    log.begin(session(0, "ops", "anna", None)).unwrap();
    (1..100).for_each(|number| log.begin(session(number, "ops", "ben", None)).unwrap());
    assert_eq!((log.sessions_of("anna"), log.sessions_of("ben")), (1, SESSIONS_OF_HOLDER_MAX));
    assert!(log.state.token(&hash(1)).is_none() && log.state.token(&hash(99)).is_some());
    // An issuer may let one team name as many subjects as it likes.
    for number in 100..SESSIONS_MAX + 100 {
        log.begin(session(number, "builds", &format!("branch {number}"), None)).unwrap();
    }
    log.begin(session(10_000, "dev", "carl", None)).unwrap();
    assert_eq!(log.state.sessions().count(), SESSIONS_MAX);
    assert_eq!(["anna", "ben", "carl"].map(|holder| log.sessions_of(holder)), [1, SESSIONS_OF_HOLDER_MAX, 1]);
}

#[test]
fn session_4_a_session_ends_with_the_login_of_its_account() {
    let mut log = Log::at_level(FEATURE_LEVEL);
    let fitted = |number| {
        let mut token = session(number, "ops", "anna", None);
        let person = Arc::make_mut(token.session.as_mut().unwrap()).person.as_mut().unwrap();
        Arc::make_mut(person).accounts.insert("ops".into(), 0);
        token
    };
    log.account("ops");
    log.begin(fitted(1)).unwrap();
    let mut twin = fitted(1);
    twin.hash[31] ^= 1;
    assert_eq!(log.begin(twin), Err(Rejection::TokenTaken), "both would have one id");

    let login = Some(belfry_core::account::Login { issuer: "idp".into(), claims: Default::default() });
    log.put(0, Declared::Account(Arc::new(Account { name: "ops".into(), login, ..Account::default() })))
        .unwrap();
    assert_eq!(log.sessions_of("anna"), 0);
    log.begin(fitted(2)).unwrap();
    log.apply(0, Action::DeleteObject { name: ObjectName::Account("ops".into()), expected: None }).unwrap();
    assert_eq!(log.sessions_of("anna"), 0);
}

#[test]
fn sessions_and_subjects_need_level_7() {
    for (level, is_known) in [(6, false), (7, true), (FEATURE_LEVEL, true)] {
        let mut log = Log::at_level(level);
        assert_eq!(log.begin(session(1, "ops", "anna", None)).is_ok(), is_known);
        let note =
            Note { caller: "ops".into(), subject: "ci:1".into(), person: "anna".into(), ..Note::default() };
        let declared = Declared::Account(Arc::new(Account { name: "a".into(), ..Account::default() }));
        let action = Action::PutObject { declared, expected: None };
        let command = Command { now: UnixMillis(0), request: None, note: Some(note.clone()), action };
        log.state.apply(LogPosition { term: 1, index: 3 }, command).outcome.unwrap();
        let (_, change) = log.state.changes_before(u64::MAX).next().unwrap();
        assert_eq!(
            change.note,
            if is_known { note } else { Note { caller: "ops".into(), ..Note::default() } }
        );
    }
}
