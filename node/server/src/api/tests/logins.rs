//! Logins by an identity provider, sessions, and the withdrawal of both.

use std::time::Duration;

use belfry_proto::v1::account_service_client::AccountServiceClient;
use belfry_proto::v1::audit_service_client::AuditServiceClient;
use belfry_proto::v1::create_session_request::SignOn;
use belfry_trust::Token;
use serde_json::{Value, json};

use super::access::{Guarded, Shown, reports_after_its_token_expired, session};
use super::*;
use crate::api::encode::timestamp;
use crate::issuers::tests::{Provider, configured};

const VIEW: pb::account::Right = pb::account::Right::View;

/// A node whose issuer `ci` has its keys in a file.
struct Company {
    node: Guarded,
    provider: Provider,
    keys: tempfile::NamedTempFile,
}

impl Company {
    async fn start() -> Self {
        let (provider, keys) = (Provider::new(), tempfile::NamedTempFile::new().unwrap());
        std::fs::write(&keys, provider.keys()).unwrap();
        let issuer = crate::config::Issuer { sso: true, ..configured(keys.path().display().to_string()) };
        Self {
            node: Guarded::start_by(|config| config.security.issuers = vec![issuer]).await,
            provider,
            keys,
        }
    }

    /// The claims of a person in some groups, for a minute.
    fn claims(&self, person: &str, groups: &[&str]) -> Value {
        let (exp, email) = (self.node.alone.clock.now().0 / 1000 + 60, format!("{person}@example.com"));
        json!({"iss": "https://ci.example", "aud": "belfry", "exp": exp, "sub": person, "email": email, "groups": groups})
    }

    fn sign(&self, claims: &Value) -> String {
        self.provider.signed(&json!({"alg": "ES256", "kid": "1"}), claims)
    }

    fn jwt(&self, person: &str, groups: &[&str]) -> String {
        self.sign(&self.claims(person, groups))
    }

    /// Gives a group an account with the right to edit some namespaces, and to execute some pools.
    async fn group(&self, account: &str, group: &str, namespaces: &[&str], pools: &[&str]) {
        let account = pb::Account {
            name: format!("accounts/{account}"),
            namespaces: namespaces
                .iter()
                .map(|name| ((*name).to_owned(), pb::account::Right::Edit.into()))
                .collect(),
            pools: pools.iter().map(|pool| (*pool).to_owned()).collect(),
            login: Some(pb::Login { issuer: "ci".into(), claims: [("groups".into(), group.into())].into() }),
            ..Default::default()
        };
        let request = pb::PutAccountRequest { account: Some(account), ..Default::default() };
        self.node.accounts().put_account(request).await.unwrap();
    }
}

impl Guarded {
    fn accounts_by(&self, shown: &str) -> AccountServiceClient<Shown> {
        AccountServiceClient::new(self.by(shown))
    }

    async fn who(&self, shown: &str) -> Result<pb::WhoAmIResponse, Status> {
        Ok(self.accounts_by(shown).who_am_i(pb::WhoAmIRequest {}).await?.into_inner())
    }

    /// Begins a session, and returns its token with it.
    async fn begin(&self, shown: &str, sign_on: Option<SignOn>) -> Result<(String, pb::Session), Status> {
        let token = Token::draw(self.keys.fingerprints()[0]);
        let request = pb::CreateSessionRequest { hash: token.hash().0.to_vec().into(), sign_on };
        let begun = self.accounts_by(shown).create_session(request).await?.into_inner();
        Ok((token.reveal(), begun.session.unwrap()))
    }

    async fn end(&self, shown: &str, session: &pb::Session) -> Result<(), Code> {
        let request = pb::EndSessionRequest { session_id: session.id.clone() };
        self.accounts_by(shown).end_session(request).await.map(drop).map_err(|status| status.code())
    }

    async fn watch(&self, shown: &str) -> tonic::Streaming<pb::WatchSchedulesResponse> {
        let request =
            pb::WatchSchedulesRequest { parent: "namespaces/a/schedules/-".into(), ..Default::default() };
        self.schedules_by(shown).watch_schedules(request).await.unwrap().into_inner()
    }

    async fn changes_by(&self, by: &str) -> Vec<pb::Change> {
        let request =
            pb::ListChangesRequest { parent: "namespaces/-".into(), caller: by.into(), ..Default::default() };
        AuditServiceClient::new(self.by(&self.statement()))
            .list_changes(request)
            .await
            .unwrap()
            .into_inner()
            .changes
    }
}

/// Reads a watch to its end, which must come before any schedule.
async fn end_of(mut watch: tonic::Streaming<pb::WatchSchedulesResponse>) -> Status {
    loop {
        match watch.message().await {
            Ok(message) => assert_eq!(message.unwrap().events, []),
            Err(end) => return end,
        }
    }
}

/// A node in memory reports no keys of its own, so a new token would name the old key.
#[belfry_limit::test(threads = 2)]
async fn a_token_and_its_sessions_end_with_their_cluster_key() {
    let node = Guarded::start().await;
    let old = node.account("ben", &[], &[]).await;
    let both = node.keys.clone().rotated().unwrap();
    let node = node.with_keys(both.clone()).await;
    let (session, _) = node.begin(&old, None).await.unwrap();
    let new = node.token("ben", None).await;
    let node = node.with_keys(both.finished()).await;
    let refused = node.who(&old).await.unwrap_err();
    assert_eq!(refused.code(), Code::Unauthenticated);
    assert!(refused.message().contains("a cluster key that was removed"), "{refused}");
    assert_eq!(node.who(&session).await.unwrap_err().code(), Code::Unauthenticated);
    node.who(&new).await.unwrap();
    node.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn jwt_5_a_withdrawn_key_ends_watches_executors_and_sessions() {
    let company = Company::start().await;
    let node = &company.node;
    company.group("ops", "ops", &["a"], &["default"]).await;
    let jwt = company.jwt("anna", &["ops"]);
    let (cookie, _) = node.begin(&jwt, None).await.unwrap();
    let watches = [node.watch(&jwt).await, node.watch(&cookie).await];
    let (_messages, mut replies) = session(node, &jwt, "").await.unwrap();

    // The first call with the provider's next key waits for that key.
    let next = Provider::new();
    std::fs::write(&company.keys, next.keys().replace("\"kid\":\"1\"", "\"kid\":\"2\"")).unwrap();
    let new = next.signed(&json!({"alg": "ES256", "kid": "2"}), &company.claims("anna", &["ops"]));
    node.schedules_by(&new).create_schedule(creation("a", "a")).await.unwrap();

    for watch in watches {
        assert_eq!(told(&end_of(watch).await), (Code::Unauthenticated, "LOGIN_REFUSED".into()));
    }
    let (by_jwt, by_cookie) = tokio::join!(node.who(&jwt), node.who(&cookie));
    assert_eq!([by_jwt, by_cookie].map(|who| who.unwrap_err().code()), [Code::Unauthenticated; 2]);
    // The node ends the stream of the executor. The token itself lasts longer than this wait.
    let ended = async { while let Ok(Some(_)) = replies.message().await {} };
    tokio::time::timeout(Duration::from_secs(40), ended).await.unwrap();
    company.node.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn jwt_3_the_accounts_of_groups_add_up_and_the_audit_names_the_person() {
    let company = Company::start().await;
    let node = &company.node;
    company.group("all", "staff", &["a"], &[]).await;
    company.group("ops", "ops", &["b"], &["default"]).await;
    // Entra ID names up to 200 groups.
    let ids: Vec<_> = (0..200).map(|number| format!("{number:036}")).collect();
    let groups: Vec<_> = ids.iter().map(String::as_str).chain(["staff", "ops"]).collect();
    let (anna, ben) = (company.jwt("anna", &groups), company.jwt("ben", &["staff"]));
    assert!(anna.len() > 10_000);
    let who = node.who(&anna).await.unwrap();
    assert_eq!((who.accounts, who.subject.as_str()), (vec!["all".to_owned(), "ops".to_owned()], "ci:anna"));

    let create = async |shown: &str, namespace: &str| {
        let request = pb::CreateScheduleRequest { request_id: "one/1".into(), ..creation(namespace, "s") };
        node.schedules_by(shown).create_schedule(request).await.map(drop).map_err(|status| status.code())
    };
    assert_eq!(create(&ben, "b").await, Err(Code::PermissionDenied));
    // Her request ids are not those of the account that she shares with him.
    assert_eq!((create(&anna, "b").await, create(&ben, "a").await), (Ok(()), Ok(())));
    let [change] = &node.changes_by("anna@example.com").await[..] else { panic!("she has made one change") };
    let named = [&change.caller, &change.subject, &change.person, &change.request_id];
    assert_eq!(named, ["ops", "ci:anna", "anna@example.com", "one/1"]);

    // The id of her executor belongs to the account that has the pool.
    let (_messages, mut replies) = session(node, &anna, "").await.unwrap();
    replies.message().await.unwrap();
    let mut cluster = ClusterServiceClient::new(node.by(&node.statement()));
    let executor = loop {
        let status = cluster.get_cluster_status(pb::GetClusterStatusRequest {}).await.unwrap().into_inner();
        if let Some(executor) = status.executors.into_iter().next() {
            break executor;
        }
        rest().await;
    };
    assert_eq!(executor.executor_id, "ops/E");

    // An account that goes to another group leaves open streams, and ends sessions.
    let ((cookie, _), watch) = (node.begin(&anna, None).await.unwrap(), node.watch(&anna).await);
    company.group("all", "others", &["a"], &[]).await;
    assert_eq!(end_of(watch).await.code(), Code::PermissionDenied);
    assert_eq!(node.who(&cookie).await.unwrap_err().code(), Code::Unauthenticated);
    company.node.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_new_account_that_fits_a_login_doubles_no_request_and_takes_no_lease() {
    let company = Company::start().await;
    let (node, jwt) = (&company.node, company.jwt("pod", &["pods"]));
    company.group("pods", "pods", &["a"], &["default"]).await;
    let name = node.schedules_by(&jwt).create_schedule(creation("a", "s")).await.unwrap().into_inner().name;
    let trigger = async || {
        let request = pb::TriggerScheduleRequest {
            name: name.clone(),
            request_id: "job-7".into(),
            ..Default::default()
        };
        node.schedules_by(&jwt).trigger_schedule(request).await.unwrap().into_inner().name
    };
    let run = trigger().await;
    let id = node.alone.replica().read(|state| state.ready().range(..).next()).unwrap();
    let begins = vec![belfry_core::command::Begin { run: id, attempt: belfry_core::AttemptNo(1) }];
    let group =
        belfry_core::command::BeginGroup { executor: "pods/E".into(), executor_name: "".into(), begins };
    let action = belfry_core::Action::Begin(vec![group]);
    let command = belfry_core::Command { now: node.alone.clock.now(), request: None, note: None, action };
    node.alone.replica().propose(&command).await.unwrap();

    company.group("earlier-by-name", "pods", &[], &["default"]).await;
    assert_eq!(trigger().await, run);
    let (_messages, mut replies) = session(node, &jwt, "").await.unwrap();
    replies.message().await.unwrap();
    let mut cluster = ClusterServiceClient::new(node.by(&node.statement()));
    let mut executors = Vec::new();
    while executors.is_empty() {
        rest().await;
        executors =
            cluster.get_cluster_status(pb::GetClusterStatusRequest {}).await.unwrap().into_inner().executors;
    }
    assert_eq!(executors[0].executor_id, "pods/E");
    company.node.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_executor_whose_json_web_token_has_expired_reports_its_runs() {
    let company = Company::start().await;
    company.group("executors", "hosts", &[], &["default"]).await;
    let mut claims = company.claims("pod", &["hosts"]);
    let jwt = company.sign(&claims);
    let now = company.node.alone.clock.now().0 / 1000;
    claims["exp"] = (now - 1).into();
    let refused = company.node.who(&company.sign(&claims)).await.unwrap_err();
    assert!(refused.message().ends_with("get a new one from ci"), "{refused}");
    claims["exp"] = (now - 25 * 3600).into();
    let refused = session(&company.node, &company.sign(&claims), "").await.unwrap_err();
    assert_eq!(told(&refused), (Code::Unauthenticated, "TOKEN_EXPIRED".into()));
    Box::pin(reports_after_its_token_expired(company.node, &jwt)).await;
}

#[belfry_limit::test(paused)]
async fn session_3_only_a_sign_on_outlives_its_token() {
    let company = Company::start().await;
    let (node, key) = (&company.node, company.node.statement());
    company.group("ops", "ops", &["a"], &[]).await;
    let mut claims = company.claims("anna", &["ops"]);
    claims["nonce"] = "n".into();
    let jwt = company.sign(&claims);
    let sign_on = |id_token: &str, nonce: &str| {
        Some(SignOn { id_token: id_token.into(), nonce: nonce.into(), user_info: String::new() })
    };
    let refusal = async |shown: &str, sign_on| node.begin(shown, sign_on).await.unwrap_err().code();
    assert_eq!(refusal(&jwt, sign_on(&jwt, "n")).await, Code::PermissionDenied);
    assert_eq!(refusal(&key, sign_on(&jwt, "other")).await, Code::Unauthenticated);
    claims["azp"] = "another client".into();
    assert_eq!(refusal(&key, sign_on(&company.sign(&claims), "n")).await, Code::Unauthenticated);
    assert_eq!(refusal(&key, None).await, Code::PermissionDenied);

    let (pasted, _) = node.begin(&jwt, None).await.unwrap();
    let (cookie, signed_on) = node.begin(&key, sign_on(&jwt, "n")).await.unwrap();
    node.alone.clock.step_ms(7 * 3_600_000);
    assert_eq!(told(&node.who(&pasted).await.unwrap_err()).1, "TOKEN_EXPIRED");
    let (token, given) = node.begin(&cookie, None).await.unwrap();
    assert_eq!((given.kind(), given.expire_time), (pb::session::Kind::CommandLine, signed_on.expire_time));
    assert_eq!(refusal(&token, None).await, Code::PermissionDenied);
    node.alone.clock.step_ms(3_600_000);
    for shown in [&cookie, &token] {
        assert!(node.who(shown).await.unwrap_err().message().contains("the session has expired"));
    }
    company.node.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn sessions_are_ended_by_their_holder_or_an_administrator() {
    let node = Guarded::start().await;
    let (key, ben) = (node.statement(), node.account("ben", &[("a", VIEW)], &[]).await);
    let changes = node.changes_by("").await.len();
    let (first, of_first) = node.begin(&ben, None).await.unwrap();
    let (second, of_second) = node.begin(&ben, None).await.unwrap();
    let (token, of_token) = node.begin(&second, None).await.unwrap();
    let (mut listed, mut page_token) = (Vec::new(), String::new());
    for _ in 0..2 {
        let request = pb::ListSessionsRequest { page_size: 2, page_token };
        let page = node.accounts().list_sessions(request).await.unwrap().into_inner();
        listed.extend(page.sessions);
        page_token = page.next_page_token;
    }
    let mut all = [of_first.clone(), of_second.clone(), of_token.clone()];
    all.sort_by_key(|session| session.id.clone());
    assert_eq!((listed.as_slice(), page_token.as_str()), (&all[..], ""));

    assert_eq!(node.end(&first, &of_second).await, Err(Code::PermissionDenied));
    assert_eq!(node.end(&first, &of_first).await, Ok(()));
    assert_eq!(node.end(&key, &of_first).await, Err(Code::NotFound));
    // The token of an account is not a session.
    let own = pb::Session { id: ben.parse::<Token>().unwrap().hash().id(), ..Default::default() };
    assert_eq!(node.end(&ben, &own).await, Err(Code::NotFound));
    assert_eq!(node.changes_by("").await.len(), changes, "logins do not fill the audit");

    let watch = node.watch(&token).await;
    assert_eq!(node.end(&key, &of_token).await, Ok(()));
    assert_eq!(end_of(watch).await.code(), Code::Unauthenticated);
    assert_eq!(node.changes_by("").await[0].method, "EndSession");
    node.who(&second).await.unwrap();
    node.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn new_tokens_have_a_longest_lifetime() {
    let day = Duration::from_secs(86_400);
    let node = Guarded::start_by(|config| config.security.token_lifetime_max = Period(day)).await;
    let executor = node.account("executor", &[], &["default"]).await;
    let too_late = timestamp(node.alone.clock.now().plus(2 * day));
    for (field, expire_time) in [("expire_time", Some(too_late)), ("never_expires", None)] {
        let (name, hash, never_expires) =
            ("accounts/executor".into(), vec![1; 32].into(), expire_time.is_none());
        let request = pb::AddTokenRequest { name, hash, expire_time, never_expires, ..Default::default() };
        assert_eq!(fields(&node.accounts().add_token(request).await.unwrap_err()), [field]);
    }
    node.alone.clock.step_ms(86_400_000);
    assert_eq!(told(&node.who(&executor).await.unwrap_err()).1, "TOKEN_EXPIRED");
    node.alone.stop().await;
}
