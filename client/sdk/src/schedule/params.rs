//! The parameters of a schedule.

use super::Schedule;
use crate::pb;

impl Schedule {
    /// Declares a parameter with its default. A handler reads it in [`RunContext::params`](crate::RunContext::params).
    ///
    /// ```
    /// # use belfry_sdk::Schedule;
    /// let schedule = Schedule::cron("@daily").handler("export", &()).param("region", "eu").param_choices("region", ["eu", "us"]);
    /// # schedule.into_request("default").unwrap();
    /// ```
    pub fn param(self, name: &str, default: impl Into<String>) -> Self {
        self.declare(name, |param| (param.default_value, param.required) = (default.into(), false))
    }

    /// Declares a parameter that each trigger must give. Only for a schedule that runs [by hand](Schedule::by_hand).
    pub fn required_param(self, name: &str) -> Self {
        self.declare(name, |param| (param.default_value, param.required) = (String::new(), true))
    }

    /// Allows only these values for a parameter. It is required unless [`Schedule::param`] gives it a default.
    pub fn param_choices(self, name: &str, choices: impl IntoIterator<Item: Into<String>>) -> Self {
        self.declare(name, |param| param.choices = choices.into_iter().map(Into::into).collect())
    }

    fn declare(self, name: &str, change: impl FnOnce(&mut pb::Param)) -> Self {
        self.set("params", |pb::Schedule { params, .. }| {
            let place = params.iter().position(|param| param.name == name).unwrap_or(params.len());
            if place == params.len() {
                params.push(pb::Param { name: name.to_owned(), required: true, ..Default::default() });
            }
            change(&mut params[place]);
        })
    }
}
