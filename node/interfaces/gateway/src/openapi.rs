//! Writes the OpenAPI document from the list of routes. It has no `oneOf`, and names every object and enumeration, because
//! generators of clients fail otherwise.

use serde_json::{Map, Value, json};

use crate::{
    routes::{self, Route},
    schema::{Field, Kind, answers::PROBLEM, members},
};

/// The named schemas.
#[derive(Default)]
struct Components(Map<String, Value>);

/// The document, as `node/interfaces/gateway/openapi.json` has it.
pub fn openapi() -> String {
    let mut components = Components::default();
    let mut paths = json!({});
    for route in routes::all() {
        paths[route.path][route.method.to_lowercase()] = components.operation(route);
    }
    let document = json!({
        "openapi": "3.0.3",
        "info": {
            "title": "Cairn gateway",
            "version": "1",
            "description": "Signs for the accounts of one organisation. Unknown fields are errors. Other reads pass through to API v2, under `/api/v2/`.",
        },
        "servers": [{"url": "http://127.0.0.1:9980"}],
        "security": [{"bearer": []}],
        "paths": paths,
        "components": {
            "schemas": components.0,
            "securitySchemes": {"bearer": {"type": "http", "scheme": "bearer", "description": "An API key or a token"}},
        },
    });
    format!("{document:#}\n")
}

impl Components {
    fn operation(&mut self, route: &Route) -> Value {
        let (in_path, in_query) = route.split_parameters();
        let mut parameters = Vec::from_iter(in_path.iter().map(|it| self.parameter(it, "path")));
        parameters.extend(in_query.iter().map(|it| self.parameter(it, "query")));
        let header = |name, is_required, description| Field {
            name,
            kind: Kind::Text,
            is_required,
            takes_null: false,
            description,
        };
        if route.is_conditional() {
            let field = header(
                "If-Match",
                true,
                "A header with the `ETag` of the revision that you replace",
            );
            parameters.push(self.parameter(&field, "header"));
        }
        if route.is_write() && !route.takes_events() {
            let description = if route.is_list() {
                "Names an atomic list or an offer, so that it can be repeated. One that moves or issues shares needs it"
            } else {
                "Names the write for its signer, so that it can be repeated"
            };
            let field = header("Idempotency-Key", route.moves_shares, description);
            parameters.push(self.parameter(&field, "header"));
        }
        let answer = self.schema(route.answer);
        let problem = self.schema(Kind::Object(&PROBLEM));
        let needs = if route.is_list() {
            "Each write needs the action of its route.".to_owned()
        } else {
            format!("Needs {}.", route.action.phrase())
        };
        let mut operation = json!({
            "operationId": route.label.trim_start_matches("gateway/"),
            "summary": route.summary,
            "description": needs,
            "tags": ["gateway"],
            "parameters": parameters,
            "responses": {
                "200": {"description": "Success", "content": {"application/json": {"schema": answer}}},
                "default": {"description": "Failure", "content": {"application/problem+json": {"schema": problem}}},
            },
        });
        if route.can_fail_in_part() {
            operation["responses"]["207"] = json!({
                "description": "Some writes of a list that is not atomic have failed, or all",
                "content": {"application/json": {"schema": answer}},
            });
        }
        if let Some(body) = route.body {
            let schema = self.schema(if body.fields.is_empty() {
                Kind::FreeForm
            } else {
                Kind::Object(body)
            });
            operation["requestBody"] =
                json!({"required": true, "content": {"application/json": {"schema": schema}}});
        }
        if route.takes_events() {
            let events = self.schema(Kind::List(&Kind::FreeForm));
            operation["requestBody"] = json!({
                "required": true,
                "description": "A stream of JSON objects or arrays under any media type, or logs of OTLP/HTTP",
                "content": {"application/json": {"schema": events}},
            });
        }
        operation
    }

    fn parameter(&mut self, field: &Field, place: &str) -> Value {
        json!({
            "name": field.name,
            "in": place,
            "required": field.is_required,
            "description": field.description,
            "schema": self.schema(field.kind),
        })
    }

    fn schema(&mut self, kind: Kind) -> Value {
        match kind {
            Kind::Time => json!({"type": "string", "format": "date-time"}),
            Kind::Integer(most) if most <= 1000 => {
                json!({"type": "integer", "format": "int32", "maximum": most})
            }
            Kind::Integer(_) => json!({"type": "integer", "format": "int64"}),
            Kind::Boolean => json!({"type": "boolean"}),
            Kind::FreeForm => json!({"type": "object", "additionalProperties": true}),
            Kind::List(element) => json!({"type": "array", "items": self.schema(*element)}),
            Kind::Writes => json!({"type": "array", "items": self.element()}),
            Kind::Word(name, words) => {
                let mut schema = json!({"type": "string", "enum": words});
                // In Go all constants share one package, and other enumerations have some of these words.
                if name.starts_with("Allowance") {
                    let constant = |word: &&str| format!("ALLOWANCE_{}", word.to_uppercase());
                    schema["x-enum-varnames"] = words.iter().map(constant).collect();
                }
                self.named(name, schema)
            }
            Kind::Object(schema) => {
                let object = self.object(schema.fields);
                self.named(schema.name, object)
            }
            Kind::Text
            | Kind::Name(_)
            | Kind::Address(_)
            | Kind::Id
            | Kind::Asset
            | Kind::WholeAsset
            | Kind::ClassName
            | Kind::Amount => {
                json!({"type": "string"})
            }
        }
    }

    /// An element of a list of writes.
    fn element(&mut self) -> Value {
        let mut element = self.object(&[members::IDEMPOTENCY_KEY]);
        // OpenAPI 3.0 allows no empty list there.
        element.as_object_mut().and_then(|element| element.remove("required"));
        element["description"] = "One write: exactly one of the members that are objects".into();
        for member in members::all() {
            let object = self.object(&member.fields);
            element["properties"][&member.name] = self.named(&member.schema_name, object);
        }
        self.named("Write", element)
    }

    fn object(&mut self, fields: &[Field]) -> Value {
        let mut object = json!({"type": "object"});
        for field in fields {
            let mut schema = self.schema(field.kind);
            // Beside a reference, tools for OpenAPI 3.0 ignore it. The manual shows it.
            schema["description"] = field.description.into();
            object["properties"][field.name] = schema;
        }
        object["required"] = fields.iter().filter(|it| it.is_required).map(|it| it.name).collect();
        object
    }

    fn named(&mut self, name: &str, schema: Value) -> Value {
        self.0.insert(name.to_owned(), schema);
        json!({"$ref": format!("#/components/schemas/{name}")})
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    #[test]
    fn the_committed_document_is_up_to_date() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("openapi.json");
        cairn_testing::assert_golden(&path, &super::openapi());
    }
}
