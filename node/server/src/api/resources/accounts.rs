//! `AccountService`.

use std::sync::Arc;
use std::time::Duration;

use arcstr::ArcStr;
use belfry_core::account::{self, Account, EVERY_NAMESPACE, Login, Right};
use belfry_core::object::{Declared, Object, ObjectKind, ObjectName, token_id};
use belfry_core::{Rejection, State};
use belfry_proto::v1 as pb;
use belfry_proto::v1::account_service_server::AccountService;
use belfry_schedule::Violations;
use belfry_schedule::names::check_segment;
use belfry_timing::format_duration;
use belfry_trust::Fingerprint;
use tonic::{Request, Response, Status};

use super::sessions::encode_kind;
use super::{Deletion, Expected, Listing, Putting, etag};
use crate::access::Caller;
use crate::api::delegate::delegate;
use crate::api::encode::timestamp;
use crate::api::propose::request_key;
use crate::api::{Api, Freshness};
use crate::codec::normal::instant;
use crate::errors::ApiError;
use crate::names;

/// Namespaces and pools that one account may name.
const RIGHTS_MAX: usize = 256;
/// Claims of one login, and the size of one.
const CLAIMS_MAX: usize = 16;
const CLAIM_BYTES_MAX: usize = 1024;
/// Lifetime of a token unless another one is asked for. Tokens of accounts that only execute runs live on: an
/// executor that nobody looks after must not stop one day.
const TOKEN_LASTS: Duration = Duration::from_secs(90 * 24 * 3600);
/// The clock of a client that asks for the longest lifetime may be ahead by this much.
const CLIENT_AHEAD_MAX: Duration = Duration::from_secs(60);

#[tonic::async_trait]
impl AccountService for Api {
    delegate! {
        call add_token(AddTokenRequest) -> pb::Token = give_token;
        read list_sessions(ListSessionsRequest) -> pb::ListSessionsResponse = sessions;
    }

    async fn put_account(
        &self,
        request: Request<pb::PutAccountRequest>,
    ) -> Result<Response<pb::Account>, Status> {
        let caller = Caller::of(&request);
        let mut request = request.into_inner();
        let mut found = Violations::default();
        let request_key = request_key(&mut request, &caller, &mut found);
        let given = request.account.unwrap_or_default();
        let expected = Expected::read("account.etag", &given.etag, &mut found);
        let declared = self.read_account(given, &mut found);
        let declared = Declared::Account(Arc::new(found.or(declared).map_err(ApiError::from)?));
        let permit = caller.administers().map_err(ApiError::from)?;
        let validate_only = request.validate_only;
        let object =
            self.put(Putting { permit, declared, expected, request: request_key, validate_only }).await?;
        Ok(Response::new(self.0.replica.read(|state| encode(state, &object))?))
    }

    async fn get_account(
        &self,
        request: Request<pb::GetAccountRequest>,
    ) -> Result<Response<pb::Account>, Status> {
        let (freshness, caller) = (Freshness::of(&request), Caller::of(&request));
        let mut found = Violations::default();
        let name = self.account_name("name", &request.into_inner().name, &mut found);
        let name = found.or(name).map_err(ApiError::from)?;
        let permit = caller.administers().map_err(ApiError::from)?;
        let object = self.object(&permit, name, freshness).await?;
        Ok(Response::new(self.0.replica.read(|state| encode(state, &object))?))
    }

    async fn list_accounts(
        &self,
        request: Request<pb::ListAccountsRequest>,
    ) -> Result<Response<pb::ListAccountsResponse>, Status> {
        let (freshness, caller) = (Freshness::of(&request), Caller::of(&request));
        let request = request.into_inner();
        let listing = Listing {
            permit: caller.administers().map_err(ApiError::from)?,
            list: "ListAccounts".to_owned(),
            page_size: request.page_size,
            page_token: &request.page_token,
            first: ObjectName::Account("".into()),
        };
        let inside = |name: &ObjectName| matches!(name, ObjectName::Account(_));
        let (objects, next_page_token) = self.objects(listing, freshness, inside).await?;
        let encoded = |state: &State| objects.iter().map(|object| encode(state, object)).collect();
        let accounts: Result<_, ApiError> = self.0.replica.read(encoded);
        Ok(Response::new(pb::ListAccountsResponse { accounts: accounts?, next_page_token }))
    }

    async fn delete_account(
        &self,
        request: Request<pb::DeleteAccountRequest>,
    ) -> Result<Response<()>, Status> {
        let caller = Caller::of(&request);
        let mut request = request.into_inner();
        let mut found = Violations::default();
        let request_key = request_key(&mut request, &caller, &mut found);
        let name = self.account_name("name", &request.name, &mut found);
        let pb::DeleteAccountRequest { etag, allow_missing, validate_only, .. } = request;
        let deletion = Deletion { name, request: request_key, etag, allow_missing, validate_only };
        self.delete_object(&caller, deletion, found).await?;
        Ok(Response::new(()))
    }

    async fn revoke_token(&self, request: Request<pb::RevokeTokenRequest>) -> Result<Response<()>, Status> {
        let caller = Caller::of(&request);
        let mut request = request.into_inner();
        let mut found = Violations::default();
        let request_key = request_key(&mut request, &caller, &mut found);
        let owner = found.take("name", names::parse_account(&request.name, self.name_max()));
        let owner = found.or(owner).map_err(ApiError::from)?;
        self.barrier(&caller.administers().map_err(ApiError::from)?, Freshness::Linearizable).await?;
        let is_meant = |object: &&Object| match object.kind.name() {
            Some(ObjectName::Token(_, hash)) => token_id(&hash) == request.token_id,
            Some(_) | None => false,
        };
        let name = self.0.replica.read(|state| state.tokens_of(owner).find(is_meant)?.kind.name());
        let missing = || ApiError::TokenNotFound { id: request.token_id.chars().take(40).collect() };
        let name = Some(name.ok_or_else(missing)?);
        let (etag, validate_only) = (String::new(), request.validate_only);
        let deletion = Deletion { name, request: request_key, etag, allow_missing: true, validate_only };
        self.delete_object(&caller, deletion, Violations::default()).await?;
        Ok(Response::new(()))
    }

    async fn who_am_i(
        &self,
        request: Request<pb::WhoAmIRequest>,
    ) -> Result<Response<pb::WhoAmIResponse>, Status> {
        use pb::who_am_i_response::Kind;
        let caller = Caller::of(&request);
        let kind = match caller.account() {
            Some(_) => Kind::Account,
            None if caller.is_key_holder() => Kind::KeyHolder,
            None => Kind::Anybody,
        };
        Ok(Response::new(pb::WhoAmIResponse {
            kind: kind.into(),
            account: caller.account().map(|account| encode_rights(account)),
            token: caller.token().map(encode_token),
            accounts: caller.accounts().iter().map(|account| account.name.to_string()).collect(),
            subject: caller.person().map(|person| person.subject.to_string()).unwrap_or_default(),
            person: caller.person().map(|person| person.name.to_string()).unwrap_or_default(),
            session_kind: caller
                .session()
                .map(|session| encode_kind(session.kind))
                .unwrap_or_default()
                .into(),
        }))
    }

    async fn create_session(
        &self,
        request: Request<pb::CreateSessionRequest>,
    ) -> Result<Response<pb::CreateSessionResponse>, Status> {
        Ok(Response::new(self.begin_session(Caller::of(&request), request.into_inner()).await?))
    }

    async fn end_session(&self, request: Request<pb::EndSessionRequest>) -> Result<Response<()>, Status> {
        Ok(Response::new(self.withdraw_session(&Caller::of(&request), &request.get_ref().session_id).await?))
    }
}

impl Api {
    fn account_name(&self, field: &str, name: &str, found: &mut Violations) -> Option<ObjectName> {
        let name = found.take(field, names::parse_account(name, self.name_max()))?;
        Some(ObjectName::Account(name.into()))
    }

    fn read_account(&self, given: pb::Account, found: &mut Violations) -> Option<Account> {
        let max = self.name_max();
        let name = found.take("account.name", names::parse_account(&given.name, max));
        let name = name.map(ArcStr::from);
        let limits = &self.0.limits;
        found.limit("account.description", given.description.len(), limits.description_bytes_max, "bytes");
        found.limit("account.namespaces", given.namespaces.len(), RIGHTS_MAX, "namespaces");
        found.limit("account.pools", given.pools.len(), RIGHTS_MAX, "pools");
        let mut namespaces = std::collections::BTreeMap::new();
        for (namespace, right) in given.namespaces.into_iter().take(RIGHTS_MAX) {
            let field = format!("account.namespaces.{namespace}");
            if namespace != EVERY_NAMESPACE {
                found.take(&field, check_segment("namespace", &namespace, max));
            }
            match u32::try_from(right).ok().and_then(Right::from_number) {
                Some(right) => drop(namespaces.insert(namespace.into(), right)),
                None => found.add(&field, "is not a valid permission: use VIEW, RUN or EDIT"),
            }
        }
        for (index, pool) in given.pools.iter().enumerate().take(RIGHTS_MAX) {
            found.take(format_args!("account.pools[{index}]"), check_segment("pool", pool, max));
        }
        let pools = given.pools.into_iter().map(Into::into).collect();
        let login = given.login.map(|login| read_login(login, found));
        Some(Account {
            name: name?,
            description: given.description,
            admin: given.admin,
            namespaces,
            pools,
            login,
        })
    }

    async fn give_token(
        &self,
        caller: &Caller,
        mut request: pb::AddTokenRequest,
    ) -> Result<pb::Token, ApiError> {
        let mut found = Violations::default();
        let request_key = request_key(&mut request, caller, &mut found);
        let now = self.0.clock.now();
        let account = found.take("name", names::parse_account(&request.name, self.name_max()));
        let hash = read_hash(&request.hash, &mut found);
        let expires_at = request.expire_time.as_ref().and_then(instant);
        match expires_at {
            Some(at) if at <= now => found.add("expire_time", "has passed: give a later time"),
            None if request.expire_time.is_some() => found.add("expire_time", "is not a time"),
            Some(_) | None => {}
        }
        if expires_at.is_some() && request.never_expires {
            found.add("never_expires", "cannot be combined with expire_time: give one of the two");
        }
        let longest = self.0.guard.keyring().map(|keyring| keyring.settings().token_lifetime_max.0);
        let longest = longest.filter(|longest| !longest.is_zero());
        if let Some(longest) = longest
            && (request.never_expires || expires_at > Some(now.plus(longest + CLIENT_AHEAD_MAX)))
        {
            let (field, longest) = (
                if request.never_expires { "never_expires" } else { "expire_time" },
                format_duration(longest),
            );
            found.add(
                field,
                format!(
                    "asks for more than {longest} (security.token_lifetime_max): give a shorter lifetime"
                ),
            );
        }
        let (account, hash) = found.or(account.zip(hash))?;
        let permit = caller.administers().map_err(ApiError::from)?;
        let keyring = self.0.guard.keyring().ok_or(ApiError::NoKey)?;
        let own = keyring.now().keys.fingerprints();
        self.barrier(&permit, Freshness::Linearizable).await?;
        let only_executes = self.0.replica.read(|state| {
            let account = state.account(account)?;
            Some(!account.pools.is_empty() && account.namespaces.is_empty() && !account.admin)
        });
        let lasts = (!request.never_expires && only_executes != Some(true)).then(|| now.plus(TOKEN_LASTS));
        let token = account::Token {
            account: account.into(),
            hash,
            cluster_key: self.key_of_all(&own).await.to_bytes(),
            created_at: now,
            expires_at: expires_at
                .or(lasts)
                .into_iter()
                .chain(longest.map(|longest| now.plus(longest)))
                .min(),
            session: None,
        };
        let declared = Declared::Token(token);
        let (expected, validate_only) = (Expected::Anything, request.validate_only);
        if validate_only && only_executes.is_none() {
            return Err(Rejection::ObjectNotFound { name: ObjectName::Account(account.into()) }.into());
        }
        let object =
            self.put(Putting { permit, declared, expected, request: request_key, validate_only }).await?;
        match &object.kind {
            ObjectKind::Token(token) => Ok(encode_token(token)),
            _other => Err(ApiError::WrongOutcome),
        }
    }

    /// The newest key that all members have: a token that names another one fails at some of them. Members that do
    /// not answer do not count.
    pub(super) async fn key_of_all(&self, own: &[Fingerprint]) -> Fingerprint {
        let members = self.0.replica.members().await;
        let is_known = |key: &&Fingerprint| {
            members.iter().filter_map(|member| member.cluster_keys.as_ref()).all(|keys| keys.contains(key))
        };
        *own.iter().find(is_known).or(own.last()).expect("a keyring has a key")
    }
}

fn encode(state: &State, object: &Object) -> Result<pb::Account, ApiError> {
    let ObjectKind::Account(account) = &object.kind else { return Err(ApiError::WrongOutcome) };
    let tokens = state.tokens_of(&account.name).filter_map(|object| match &object.kind {
        ObjectKind::Token(token) => Some(encode_token(token)),
        _other => None,
    });
    Ok(pb::Account {
        etag: etag(object),
        update_time: Some(timestamp(object.updated_at)),
        tokens: tokens.collect(),
        ..encode_rights(account)
    })
}

/// Reads the hash of a token that the caller drew.
pub(super) fn read_hash(hash: &[u8], found: &mut Violations) -> Option<account::TokenHash> {
    hash.try_into().inspect_err(|_| found.add("hash", "is not a SHA-256: it must have 32 bytes")).ok()
}

fn read_login(login: pb::Login, found: &mut Violations) -> Login {
    if login.issuer.is_empty() {
        found.add("account.login.issuer", "is required: name one of the nodes' security.issuers");
    }
    if login.claims.is_empty() {
        found.add("account.login.claims", "are required: without any, every user of the issuer would match");
    }
    found.limit("account.login.claims", login.claims.len(), CLAIMS_MAX, "claims");
    let texts = login.claims.iter().flat_map(|(name, value)| [name, value]).chain([&login.issuer]);
    let longest = texts.map(String::len).max().unwrap_or_default();
    found.limit("account.login", longest, CLAIM_BYTES_MAX, "bytes in one text");
    let claims = login.claims.into_iter().map(|(name, value)| (name.into(), value.into()));
    Login { issuer: login.issuer.into(), claims: claims.collect() }
}

fn encode_rights(account: &Account) -> pb::Account {
    let right = |right: &Right| match right {
        Right::View => pb::account::Right::View,
        Right::Run => pb::account::Right::Run,
        Right::Edit => pb::account::Right::Edit,
    };
    let namespaces = account.namespaces.iter();
    pb::Account {
        name: names::account_name(&account.name),
        description: account.description.clone(),
        admin: account.admin,
        namespaces: namespaces.map(|(name, given)| (name.to_string(), right(given).into())).collect(),
        pools: account.pools.iter().map(ToString::to_string).collect(),
        login: account.login.as_ref().map(|login| pb::Login {
            issuer: login.issuer.to_string(),
            claims: login.claims.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect(),
        }),
        ..Default::default()
    }
}

fn encode_token(token: &account::Token) -> pb::Token {
    pb::Token {
        id: token_id(&token.hash),
        cluster_key: Fingerprint::from_bytes(token.cluster_key).to_string(),
        create_time: Some(timestamp(token.created_at)),
        expire_time: token.expires_at.map(timestamp),
    }
}
