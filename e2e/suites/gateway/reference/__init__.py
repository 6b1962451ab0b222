"""Makes the reference of the gateway's routes from its OpenAPI document, and from examples that a gateway answers.

Each TOML file here gives one page of docs/reference/routes. It has a `title`, an `introduction`, and a `[[route]]` for
each route:

title    the heading
request  the method and the path, and `body`, the idempotency `key` and further `headers` if it has them
notes    what the OpenAPI document does not say
shorten  fields of the answer whose values the page leaves out
keep     names for values of the answer, which later requests use as $name
before   requests that prepare the example, and that the page does not show; `at = "partner"` asks another gateway
errors   variations of the request that must fail. Each says `when`, and what it changes: members of the body in
         `with`, or the request's own fields. The page has the status and the code that the gateway has answered
"""

# The examples are one story, in this order.
PAGES = (
    "assets",
    "payments",
    "holds",
    "accounts",
    "movements",
    "lists",
    "allowances",
    "goods",
    "attestations",
    "records",
    "authority",
    "events",
    "keys",
)
