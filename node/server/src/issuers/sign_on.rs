//! Single sign-on: the authorization code flow of OpenID Connect, with PKCE (RFC 7636).
//!
//! - SSO-1: nodes remember nothing about a sign-on that is under way. State, nonce and verifier follow from one secret
//!   that the browser holds. So any node can end a sign-on that another one began, and strangers fill no table.
//!
//! Claims come from the ID token and the UserInfo endpoint. If that endpoint fails, the person may have fewer rights until
//! the next login. A logout leaves the provider's own session open.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use belfry_proto::v1::create_session_request::SignOn;
use ring::rand::{SecureRandom as _, SystemRandom};
use serde::Deserialize;
use tokio::time::timeout;

use super::provider::{Issuer, read_secret};
use super::{Claims, sha_256};
use crate::outbound::form_of;

/// Longest wait for other sign-ons that are being redeemed.
const TURN_TIMEOUT: Duration = Duration::from_secs(2);

/// The secret of one sign-on (SSO-1).
pub(crate) struct Flow([u8; 32]);

impl Flow {
    pub(crate) fn draw() -> Self {
        let mut secret = [0; 32];
        SystemRandom::new().fill(&mut secret).expect("the system gives random numbers");
        Self(secret)
    }

    /// Reads the text that [`Flow::reveal`] wrote.
    pub(crate) fn read(text: &str) -> Option<Self> {
        Some(Self(URL_SAFE_NO_PAD.decode(text).ok()?.try_into().ok()?))
    }

    /// The secret, for a cookie.
    pub(crate) fn reveal(&self) -> String {
        URL_SAFE_NO_PAD.encode(self.0)
    }

    /// The value by which the provider's answer shows that it belongs to this sign-on.
    pub(crate) fn state(&self) -> String {
        self.derive("state")
    }

    /// The value by which an ID token shows that it belongs to this sign-on.
    pub(crate) fn nonce(&self) -> String {
        self.derive("nonce")
    }

    fn derive(&self, purpose: &str) -> String {
        URL_SAFE_NO_PAD.encode(sha_256::<32>(&[purpose.as_bytes(), &self.0].concat()))
    }
}

#[derive(Deserialize)]
struct Tokens {
    id_token: String,
    access_token: Option<String>,
}

impl Issuer {
    /// The address at which the provider asks a person who they are. It sends the browser back to `page`, if that is
    /// registered with it.
    pub(crate) async fn address_for(&self, flow: &Flow, page: &str) -> Result<String, String> {
        let (discovered, _) = self.discovered().await?;
        let scopes = self.configured.scopes.iter().map(String::as_str).filter(|scope| *scope != "openid");
        let query = form_of(&[
            ("response_type", "code"),
            ("client_id", &self.configured.audience),
            ("redirect_uri", page),
            ("scope", &["openid"].into_iter().chain(scopes).collect::<Vec<_>>().join(" ")),
            ("state", &flow.state()),
            ("nonce", &flow.nonce()),
            ("code_challenge", &URL_SAFE_NO_PAD.encode(sha_256::<32>(flow.derive("verifier").as_bytes()))),
            ("code_challenge_method", "S256"),
        ]);
        let endpoint = &discovered.authorization_endpoint;
        Ok(format!("{endpoint}{}{query}", if endpoint.contains('?') { '&' } else { '?' }))
    }

    /// Exchanges the code that the browser brought back for the provider's statements. The leader checks them.
    /// The second value says why they lack the claims of the UserInfo endpoint, if that has failed.
    pub(crate) async fn redeem(
        &self,
        flow: &Flow,
        page: &str,
        code: &str,
    ) -> Result<(SignOn, Option<String>), String> {
        let turn = timeout(TURN_TIMEOUT, self.redeeming.acquire()).await;
        let _turn = turn.map_err(|_| "too many sign-ons wait for its answers")?;
        let (discovered, client) = self.discovered().await?;
        let (id, verifier) = (self.configured.audience.as_str(), flow.derive("verifier"));
        let secret = read_secret(&self.configured.client_secret_file).await?;
        let methods = &discovered.token_endpoint_auth_methods_supported;
        let takes_basic = methods.is_empty() || methods.iter().any(|method| method == "client_secret_basic");
        let mut form = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", page),
            ("code_verifier", &verifier),
        ];
        let basic = if takes_basic { secret.as_deref().map(|secret| (id, secret)) } else { None };
        if basic.is_none() {
            form.push(("client_id", id));
            form.extend(secret.as_deref().map(|secret| ("client_secret", secret)));
        }
        let answer = client.post(&discovered.token_endpoint, basic, &form).await?;
        let tokens: Tokens = serde_json::from_slice(&answer).map_err(|_| "its answer has no id_token")?;
        // Some providers name groups and addresses at the UserInfo endpoint alone.
        let mut user_info = String::new();
        let mut failure = None;
        if let Some(token) = tokens.access_token
            && !discovered.userinfo_endpoint.is_empty()
        {
            match client.get(&discovered.userinfo_endpoint, Some(&token)).await {
                Ok(text) => user_info = String::from_utf8_lossy(&text).into_owned(),
                Err(error) => failure = Some(error),
            }
            if failure.is_none() && serde_json::from_str::<Claims>(&user_info).is_err() {
                failure = Some("its answer is not JSON: turn off signed UserInfo at the provider".to_owned());
            }
        }
        if let Some(error) = &failure {
            tracing::warn!(error, "a sign-on has the claims of its ID token alone");
        }
        Ok((SignOn { id_token: tokens.id_token, nonce: flow.nonce(), user_info }, failure))
    }
}
