//! Turns the elements of a list into calls of their routes.

use cairn_client::{Client, ErrorCode, Sent, writes::Step};

use crate::{
    call::Call,
    handlers::Answer,
    keys,
    ledger::Ledger,
    rejection::Rejection,
    schema::{
        Fields, Kind,
        members::{self, IDEMPOTENCY_KEY, IF_MATCH, Member},
    },
};

/// The field of a list's body that has its elements.
pub(crate) const WRITES: &str = "writes";

/// An element that is well-formed and permitted. Its call and its rejections name fields as its route does alone.
#[derive(Clone)]
pub(crate) struct Element<'a> {
    pub(crate) call: Call<'a>,
    pub(crate) member: &'static Member,
    /// Its index in the list.
    pub(crate) at: usize,
}

impl<'a> Element<'a> {
    /// Checks and authorizes each element of the field `writes` by itself. A rejection has the whole path of its field.
    pub(crate) fn all_of(list: &Call<'a>) -> Vec<Result<Self, Rejection>> {
        let elements = list.body.objects(WRITES);
        elements.iter().enumerate().map(|(at, fields)| Self::of(list, at, fields)).collect()
    }

    pub(crate) fn plan(&self) -> Result<Vec<Step>, Rejection> {
        (self.member.plan)(&self.call)
    }

    pub(crate) fn answer(&self, outcome: cairn_client::Result<Vec<Sent>>) -> Answer {
        (self.member.answer)(&self.call, outcome)
    }

    /// Gives `run` this element with the ledger of a client from [`Client::read_each`].
    pub(crate) fn with_client<T>(&self, client: &Client, run: impl FnOnce(&Element<'_>) -> T) -> T {
        let ledger = Ledger::new(client.clone());
        let call = Call { ledger: &ledger, ..self.call.clone() };
        run(&Element { call, member: self.member, at: self.at })
    }

    /// The ids and the assets that it names.
    pub(crate) fn subjects(&self) -> Vec<&'a str> {
        let mut subjects = Vec::new();
        self.call.body.visit_texts(&self.member.fields, &mut |kind, text| {
            if matches!(kind, Kind::Id | Kind::Asset | Kind::WholeAsset) {
                subjects.push(text);
            }
        });
        subjects
    }

    /// Names the field at fault by its path in the list, or else the element.
    pub(crate) fn located(&self, rejection: Rejection) -> Rejection {
        let path = self.path(rejection.0.field.as_deref());
        rejection.in_field(&path)
    }

    /// The path in the list of a field or a header of its route.
    pub(crate) fn path(&self, field: Option<&str>) -> String {
        let (at, member) = (self.at, &self.member.name);
        match field {
            None => format!("{WRITES}[{at}].{member}"),
            Some(keys::IDEMPOTENCY_KEY) => format!("{WRITES}[{at}].{}", IDEMPOTENCY_KEY.name),
            Some("If-Match") => format!("{WRITES}[{at}].{member}.{}", IF_MATCH.name),
            Some(field) => format!("{WRITES}[{at}].{member}.{field}"),
        }
    }

    fn of(list: &Call<'a>, at: usize, fields: &Fields<'a>) -> Result<Self, Rejection> {
        let (member, object) = members::of(fields)?;
        let call = Call {
            if_match: Vec::from_iter(object.text(IF_MATCH.name)),
            parameters: object.clone(),
            body: object,
            mentions: Vec::new(),
            idempotency_key: fields.text(IDEMPOTENCY_KEY.name),
            route: member.route,
            element: Some(at),
            ..*list
        };
        let mut element = Self { call, member, at };
        element.check().map_err(|rejection| element.located(rejection))?;
        Ok(element)
    }

    fn check(&mut self) -> Result<(), Rejection> {
        let call = &mut self.call;
        call.body.check(&self.member.fields, &mut call.mentions)?;
        call.authorize_by(call.grants)?;
        let key = call.idempotency_key.map(keys::checked).transpose();
        call.idempotency_key = key.map_err(|why| {
            let why = format!("`{}` {why}", IDEMPOTENCY_KEY.name);
            Rejection::new(ErrorCode::FieldValue, why).in_field(keys::IDEMPOTENCY_KEY)
        })?;
        Ok(())
    }
}
