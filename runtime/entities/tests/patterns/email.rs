//! A unique value: no two users have the same e-mail address.

use axum::http::StatusCode;
use regatta_entities::http::Problem;
use regatta_entities::typed::{
    Answer, Client, Context, Durable, Failure, Handle, Never, OnMessage, OnReply, Stop, handlers,
};
use serde::{Deserialize, Serialize};

/// The key is the e-mail address.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Email {
    pub(crate) owner: Option<String>,
}

impl Durable for Email {
    const KIND: &str = "email";
    type Event = Never;
}

handlers! {
    Email {
        asks { Claim = "claim" }
        messages { Release = "release" }
    }
}

impl Handle<Claim> for Email {
    type Reply = ();
    type Error = Taken;

    async fn handle(&mut self, _: Claim, ctx: &mut Context<'_, Self>) -> Result<(), Stop<Taken>> {
        let user = ctx.sender::<User>().ok_or_else(|| Stop::failed("only a user can claim an address"))?;
        let owner = self.owner.get_or_insert_with(|| user.to_owned());
        if owner == user { Ok(()) } else { Err(Taken.into()) }
    }
}

impl OnMessage<Release> for Email {
    async fn on_message(&mut self, _: Release, ctx: &mut Context<'_, Self>) -> Result<(), Failure> {
        if self.owner.as_deref() == ctx.sender::<User>() {
            ctx.delete(self);
        }
        Ok(())
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct User {
    pub(crate) email: Option<String>,
    /// The address whose claim has no answer yet.
    pub(crate) wanted: Option<String>,
}

impl Durable for User {
    const KIND: &str = "user";
    type Event = Never;
}

handlers! {
    User {
        calls { SetEmail = "set-email" }
        replies { Email: Claim }
    }
}

impl Handle<SetEmail> for User {
    type Reply = ();
    type Error = Busy;

    async fn handle(&mut self, set: SetEmail, ctx: &mut Context<'_, Self>) -> Result<(), Stop<Busy>> {
        match &self.wanted {
            Some(wanted) if *wanted != set.address => return Err(Busy.into()),
            Some(_) => {}
            None => ctx.ask(Email::at(&set.address), Claim),
        }
        self.wanted = Some(set.address);
        Ok(())
    }
}

impl OnReply<Email, Claim> for User {
    async fn on_reply(
        &mut self,
        answer: Answer<Email, Claim>,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        self.wanted = None;
        if answer.result.is_ok() {
            let old = self.email.replace(answer.key);
            // A user who sets the same address again must not release it.
            if let Some(old) = old.filter(|old| Some(old) != self.email.as_ref()) {
                ctx.send(Email::at(&old), Release);
            }
        }
        Ok(())
    }
}

/// Returns whether the user has the address now.
pub(crate) async fn set_email(client: &Client, user: &str, address: &str) -> Result<bool, Problem> {
    let address = address.trim().to_lowercase();
    client.call(User::at(user), SetEmail { address: address.clone() }).await?;

    let user = client.wait_until(User::at(user), |user| user.wanted.as_ref() != Some(&address)).await?;
    Ok(user.email == Some(address))
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Claim;

#[derive(Serialize, Deserialize)]
pub(crate) struct Taken;

#[derive(Serialize, Deserialize)]
pub(crate) struct Release;

#[derive(Serialize, Deserialize)]
pub(crate) struct SetEmail {
    address: String,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Busy;

impl From<Busy> for Problem {
    fn from(_: Busy) -> Self {
        Self::new(StatusCode::CONFLICT, "another change of the address is under way")
    }
}
