//! Tokens and settings, against a provider whose answers the test chooses. `src/web/tests/sso.spec.ts` uses a real one.

mod dialects;
mod fake_provider;
mod invalid_settings;
mod tokens;
