//! The explorer behind a proxy that ends TLS, or removes a prefix.

use super::*;

type Headers<'a> = &'a [(&'a str, &'a str)];

async fn request(world: &World, line: (&str, &str), headers: Headers<'_>, body: String) -> Reply {
    let mut request = Request::builder().method(line.0).uri(line.1).header("host", "a.example");
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    ask(&world.router, request.body(Body::from(body)).unwrap()).await
}

async fn sign_in(world: &World, headers: Headers<'_>, credential: &str) -> Reply {
    request(world, ("POST", "/explorer/sign-in"), headers, format!("credential={credential}")).await
}

#[tokio::test]
async fn links_are_relative_to_their_page() {
    let world = world();
    let made = asset(" href=\\\"/kept");
    world.commit(&made).await;
    let id = made.id;
    let owner = key(1).public();
    #[rustfmt::skip]
    let table = [
        ("/explorer".to_owned(),                 "./"),
        ("/explorer/".to_owned(),                "../"),
        ("/explorer/try".to_owned(),             "../"),
        ("/explorer/sign-in".to_owned(),         "../"),
        ("/explorer/search?q=/a/b".to_owned(),   "../"),
        ("/explorer/blocks/1/".to_owned(),       "../../../"),
        ("/explorer/no/such/page".to_owned(),    "../../../"),
        (format!("/explorer/assets/{id}"),       "../../"),
        (format!("/explorer/keys/{owner}"),      "../../"),
        (format!("/explorer/receipts/{id}"),     "../../"),
        (format!("/explorer/transactions/{id}"), "../../"),
        (format!("/explorer/verify/{id}"),       "../../"),
    ];
    for (path, root) in table {
        let page = browse(&world, &path, HTML).await.text;
        assert!(page.contains(&format!(" href=\"{root}explorer\"")), "{path}");
        for name in ["href", "src", "action"] {
            assert!(!page.contains(&format!(" {name}=\"/")), "{path}: {name}");
        }
    }
    let page = browse(&world, &format!("/explorer/assets/{id}"), HTML).await.text;
    assert!(page.contains(" href=&quot;/kept"), "the text of clients is unchanged");
    for (prefix, target) in [("/l/", "/l/explorer"), ("//b.example", "./explorer")] {
        let headers = [HTML, ("x-forwarded-prefix", prefix)];
        let reply = request(&world, ("GET", "/"), &headers, String::new()).await;
        assert_eq!(reply.header("location"), target);
    }
}

#[tokio::test]
async fn the_cookie_is_limited_to_the_scheme_and_prefix_of_the_browser() {
    let world = world();
    #[rustfmt::skip]
    let table: &[(Headers<'_>, &str, bool, &str)] = &[
        (&[],                                                        "/",          false, ""),
        (&[("x-forwarded-proto", "http")],                           "/",          false, ""),
        (&[("x-forwarded-proto", "HTTPS, http")],                    "/",          true,  ""),
        (&[("forwarded", "for=192.0.2.1;proto=https")],              "/",          true,  ""),
        (&[("x-forwarded-prefix", "/l")],                            "/l/",        false, ""),
        (&[("referer", "https://a.example/explorer/sign-in")],       "/",          true,  ""),
        (&[("referer", "http://a.example/l/m/explorer/blocks?b=1")], "/l/m/",      false, "/blocks?b=1"),
        (&[("referer", "http://a.example/explorer/explorer/try")],   "/explorer/", false, "/try"),
        (&[("referer", "http://a.example/l;Domain=b/explorer/try")], "/",          false, ""),
    ];
    for (headers, path, is_secure, back) in table {
        let reply = sign_in(&world, headers, "k").await;
        let secure = if *is_secure { "; Secure" } else { "" };
        let cookie = format!("cairn_explorer=k; Path={path}; HttpOnly; SameSite=Strict{secure}");
        assert_eq!(reply.header("set-cookie"), cookie, "{headers:?}");
        assert_eq!(reply.header("location"), format!("../explorer{back}"), "{headers:?}");
    }
}

#[tokio::test]
async fn a_token_fits_into_cookies_or_is_rejected() {
    let world = world();
    for (bytes, cookies) in [(4000, 1), (4001, 2), (8000, 2), (8001, 0)] {
        let token: String = ('a'..='w').cycle().take(bytes).collect();
        let reply = sign_in(&world, &[], &token).await;
        let set = reply.headers.get_all("set-cookie").iter().map(|it| it.to_str().unwrap());
        let set = set.filter(|cookie| cookie.starts_with("cairn_explorer"));
        let set: Vec<_> = set.inspect(|cookie| assert!(cookie.len() <= 4096)).collect();
        assert_eq!((set.len(), reply.text.contains("too long")), (cookies, cookies == 0));
        let sent: Vec<_> = set.iter().map(|cookie| cookie.split(';').next().unwrap()).collect();
        let next = Request::get("/explorer").header("cookie", sent.join("; "));
        let read = crate::session::credential(&next.body(Body::empty()).unwrap());
        assert_eq!(read, (cookies > 0).then_some(token));
    }
    let signed_out = sign_in(&world, &[("cookie", "cairn_explorer_rest=b")], "").await;
    assert_eq!(signed_out.headers.get_all("set-cookie").iter().count(), 3);
}

#[tokio::test]
async fn the_qr_code_has_the_prefix() {
    let world = world();
    let made = asset("a");
    world.commit(&made).await;
    let from = |address| ("referer", address);
    #[rustfmt::skip]
    let table: &[(Headers<'_>, &str)] = &[
        (&[("x-forwarded-prefix", "/l/")],                                           "http://a.example/l"),
        (&[from("http://a.example/l/explorer/blocks")],                              "http://a.example/l"),
        (&[from("https://b.example/l/explorer"), ("sec-fetch-site", "same-origin")], "https://b.example/l"),
        (&[from("https://b.example/l/explorer"), ("sec-fetch-site", "cross-site")],  "http://a.example"),
    ];
    let path = format!("/explorer/receipts/{}", made.id);
    for (headers, root) in table {
        let page = request(&world, ("GET", &path), headers, String::new()).await.text;
        assert!(page.contains(&format!(">{root}{path}<")), "{headers:?}");
    }
}
