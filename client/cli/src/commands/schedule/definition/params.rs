//! Flags that declare parameters.

use belfry_sdk::pb;
use clap::Args;

use crate::commands::entries::{self, Change};
use crate::exit::Failure;
use crate::text::Pair;

#[derive(Clone, Debug, Default, PartialEq, Args)]
#[command(next_help_heading = "Parameters")]
pub(super) struct ParamArgs {
    /// Parameter that a trigger may set, with its default; repeatable. Without a default each trigger must set it.
    #[arg(long = "param", value_name = "NAME[=DEFAULT]", value_parser = declaration)]
    params: Vec<Change<String>>,
    /// Allowed values of a parameter; repeatable.
    #[arg(long, value_name = "NAME=A,B", value_parser = Pair::parse_equals)]
    param_choices: Vec<Pair>,
}

/// A default may end with a dash.
fn declaration(typed: &str) -> Result<Change<String>, String> {
    if typed.contains('=') { Ok(Change::Put(typed.to_owned())) } else { typed.parse() }
}

impl ParamArgs {
    /// Changes the parameters, and returns true if a flag was given. A parameter that stays keeps its choices.
    pub(super) fn apply(&self, params: &mut Vec<pb::Param>) -> Result<bool, Failure> {
        if !self.params.is_empty() {
            let declare = |text: &String| {
                let (name, default) = text.split_once('=').unwrap_or((text, ""));
                let former = params.iter().find(|former| former.name == name);
                Ok(pb::Param {
                    name: name.to_owned(),
                    default_value: default.to_owned(),
                    required: name == text,
                    choices: former.map(|former| former.choices.clone()).unwrap_or_default(),
                })
            };
            let given = entries::read(&self.params, declare)?;
            entries::edit("--param", params, &given, |param| param.name.clone())?;
        }
        for (name, choices) in Pair::map(&self.param_choices) {
            let Some(param) = params.iter_mut().find(|param| param.name == name) else {
                let why = format!(
                    "--param-choices: unknown parameter `{name}`: declare it with --param {name}=DEFAULT"
                );
                return Err(Failure::usage(why));
            };
            param.choices = choices.split_terminator(',').map(|choice| choice.trim().to_owned()).collect();
        }
        Ok(*self != Self::default())
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::args;

    #[test]
    fn a_new_default_keeps_the_choices() {
        let flags = [
            "--every=1h",
            "--handler=h",
            "--param=region=eu",
            "--param=note=",
            "--param-choices=region=eu, us",
        ];
        let mut schedule = args(&flags).new_schedule().unwrap();
        let mut after = |flag: &str| {
            args(&[flag]).apply(&mut schedule).map_err(|error| error.to_string())?;
            Ok::<_, String>(belfry_schedule::words::settings(&schedule).swap_remove(0).1)
        };
        assert_eq!(after("--pool=p").unwrap(), "region=eu (one of eu, us); note=");
        assert_eq!(
            after("--param=region=us").and(after("--param=note-")).unwrap(),
            "region=us (one of eu, us)"
        );
        assert!(after("--param-choices=note=a").unwrap_err().contains("declare it with --param note="));
        assert_eq!(after("--param-choices=region=").unwrap(), "region=us");
        assert_eq!(after("--param=region").unwrap(), "region (required)");
        assert!(after("--param=none").unwrap().starts_with("pool p"));
    }
}
