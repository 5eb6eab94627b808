"""The manual's recipes, with tokens in the providers' shapes; and claims that can't be trusted."""

import json
import re
import shlex

from harness import HERE, MODERN, Case, Gateway
from stub_server import Stub, Web
from test_jwt import AUDIENCE, ISSUER, public, signed
from test_signin import DOCUMENT, TRUST

GUIDE = HERE.parent.parent / "docs/guides/MCP-GATEWAY-TEAMS.md"
URL = "https://tools.example.com/mcp"
UUID = "aaaaaaaa-bbbb-cccc-dddd-eeeeeeeeeeee"
POLICY = {name: {"deny": ["write"]} for name in ["group:guests", "group:/guests", "role:guest"]}
# What a token leads to.
ALL, READ_ONLY = ["read", "write"], ["read"]


class Providers(Case):
    def start(self, *options: str) -> Gateway:
        config = self.config(far=Stub(self).entry())
        self.served = self.gateway(*config, *self.policy(POLICY | {"*": {}}), *options)
        return self.served

    def keys(self) -> list[str]:
        return ["--jwks", self.write("jwks.json", {"keys": [public("RS256")]}), *TRUST]

    def follow(self, provider: str, *more: str) -> dict:
        """Starts a gateway by a recipe, with the keys at a local URL. Returns its document."""
        text = re.search(f"## {provider}\n.*?```sh\n(.*?)```", GUIDE.read_text(), re.S)[1]
        words = shlex.split(text.replace("\\\n", ""))
        self.assertEqual(words[0], "--jwks")
        # Keycloak lists a key for encryption, too.
        keys = [public("PS384") | {"use": "enc", "alg": "RSA-OAEP"}, public("RS256")]
        words[1] = Web(self, lambda request: request.reply(200, {"keys": keys})).url
        return json.loads(self.start(*words, *more).get(DOCUMENT + "/mcp").text)

    def expect(self, usual: dict, cases: list[tuple[dict, object]]) -> None:
        """Each change of the usual claims leads to these tools, or to this status."""
        for change, expected in cases:
            client = self.served.client(MODERN, signed(**usual | change))
            found = client.send("tools/list").status
            if found == 200:
                found = [tool for tool in ALL if client.call(f"far__{tool}") == "done"]
            self.assertEqual(found, expected, change)

    def test_keycloak(self) -> None:
        """After "Role mappings in the token", "Audience support" and the guide to MCP."""
        issuer = "https://login.example.com/realms/REALM"
        self.assertEqual(self.follow("Keycloak")["authorization_servers"], [issuer])
        usual = {"iss": issuer, "aud": [URL, "account"], "typ": "Bearer", "azp": "claude"}
        usual |= {"scope": "profile tools email", "realm_access": {"roles": ["offline_access"]}}
        own = {"account": {"roles": ["manage-account", "guest"]}}
        usual |= {"sub": UUID, "resource_access": own, "email_verified": False, "groups": []}
        cases = [({}, ALL), ({"groups": ["/guests"]}, READ_ONLY), ({"scope": "profile"}, 403)]
        cases += [({"aud": URL, "header": {"typ": "at+jwt"}}, ALL), ({"aud": "account"}, 401)]
        cases += [({"resource_access": own | {"CLIENT": {"roles": ["guest"]}}}, READ_ONLY)]
        cases += [({"realm_access": {"roles": ["guest"]}}, READ_ONLY), ({"sub": None}, 401)]
        cases += [({"typ": kind}, 401) for kind in ["ID", "Refresh", "Offline", "Logout", "DPoP"]]
        self.expect(usual, cases)

    def test_entra(self) -> None:
        """After "Access token claims reference" and "Secure an MCP server"."""
        server = "https://login.microsoftonline.com/TENANT/oauth21/2026-08"
        document = self.follow("Microsoft Entra", "--jwt-authorization-server", server)
        found = [document[name] for name in ["authorization_servers", "scopes_supported"]]
        self.assertEqual(found, [[server], [f"{URL}/tool.execute", "profile", "offline_access"]])
        usual = {"iss": "https://login.microsoftonline.com/TENANT/v2.0", "aud": "APP", "ver": "2.0"}
        usual |= {"oid": UUID, "tid": "TENANT", "azp": "CLIENT", "azpacr": "0", "nbf": 1}
        usual |= {"scp": "tool.read tool.execute", "groups": [UUID], "xms_cc": ["cp1"]}
        cases = [({}, ALL), ({"roles": ["guest"]}, READ_ONLY), ({"scp": "tool.read"}, 403)]
        cases += [({"scp": None, "roles": ["Tools.Execute"]}, ALL), ({"scp": None}, 403)]
        cases += [({"scp": "tool.read", "roles": ["Tools.Execute"]}, 403), ({"aud": URL}, ALL)]
        cases += [({"iss": "https://sts.windows.net/TENANT/", "ver": "1.0"}, 401)]
        for mark in [{"hasgroups": True}, {"_claim_names": {"groups": "src1"}}]:
            cases.append((mark | {"groups": None}, 401))
        self.expect(usual, [*cases, ({"iss": server}, 401), ({"oid": None}, 401)])

    def test_auth0(self) -> None:
        """After the two samples of "Access Token Profiles"."""
        self.assertEqual(self.follow("Auth0")["scopes_supported"], ["tools", "offline_access"])
        usual = {"iss": "https://TENANT.auth0.com/", "sub": "auth0|5f7c", "scope": "openid tools"}
        usual |= {"aud": [URL, "https://TENANT.auth0.com/userinfo"], "azp": "CLIENT"}
        standard = {"header": {"typ": "at+jwt"}, "azp": None, "client_id": "CLIENT", "jti": "73Wa"}
        cases = [({}, ALL), (standard, ALL), ({"scope": "openid", "permissions": ["tools"]}, 403)]
        cases += [({"https://tools.example.com/roles": ["guest"]}, READ_ONLY)]
        self.expect(usual, [*cases, ({"aud": "CLIENT"}, 401)])

    def test_okta(self) -> None:
        """After "Access token header" and "Access token payload". Some tokens do have a `typ`."""
        self.assertEqual(self.follow("Okta")["resource"], URL)
        usual = {"iss": "https://ORG.okta.com/oauth2/SERVER", "aud": URL, "cid": "CLIENT"}
        usual |= {"sub": "00u1", "uid": "00u1", "scp": ["openid", "tools"], "ver": 1}
        usual |= {"header": {"typ": None}, "jti": "AT.0mP4", "auth_time": 1}
        cases = [({}, ALL), ({"groups": ["Everyone", "guests"]}, READ_ONLY)]
        cases += [({"header": {"typ": "application/okta-internal-at+jwt"}}, ALL)]
        cases += [({"iss": "https://ORG.okta.com"}, 401), ({"aud": "CLIENT"}, 401)]
        self.expect(usual, [*cases, ({"scp": ["openid"]}, 403)])

    def test_cognito(self) -> None:
        """After "Understanding the access token"."""
        self.assertEqual(self.follow("Amazon Cognito")["scopes_supported"], [f"{URL}/call"])
        usual = {"iss": "https://cognito-idp.REGION.amazonaws.com/POOL", "aud": None}
        usual |= {"client_id": "CLIENT", "token_use": "access", "scope": f"openid {URL}/call"}
        usual |= {"header": {"typ": None}, "sub": UUID, "username": "ada", "auth_time": 1}
        cases = [({}, ALL), ({"cognito:groups": ["guests"]}, READ_ONLY), ({"aud": URL}, ALL)]
        cases += [({"client_id": "OTHER"}, 401), ({"client_id": None}, 401)]
        cases += [({"aud": "https://other.example"}, 401), ({"token_use": "id"}, 401)]
        cases += [({"scope": "aws.cognito.signin.user.admin"}, 403)]
        self.expect(usual, [*cases, ({"scope": "other/call"}, 403)])

    def test_the_default_scope_is_only_advertised(self) -> None:
        gateway = self.start(*self.keys(), "--jwt-scope", "api://APP/.default")
        self.assertIn('scope="api://APP/.default"', gateway.get("/mcp").headers["www-authenticate"])
        self.expect({"iss": ISSUER, "aud": AUDIENCE}, [({"scp": "tool.execute"}, ALL)])

    def test_a_denial_applies_or_the_token_is_refused(self) -> None:
        self.start(*self.keys(), "--jwt-roles-claim", "resource_access.tools.api.roles")
        dotted = {"tools": {"roles": ["user"]}, "tools.api": {"roles": ["guest"]}}
        cases = [({"resource_access": dotted}, READ_ONLY), ({"resource_access": ["tools"]}, 401)]
        for groups, expected in [
            ([{"value": "guests", "display": "Guests"}], READ_ONLY),
            ([{"value": "e9e3", "display": "guests"}], 401),
            ([{"name": "guests"}], 401),
            ({"guests": True}, 401),
            ([["guests"]], 401),
            ("staff,guests", 401),
            ('["guests"]', 401),
            ("guests", READ_ONLY),
            ("Domain Users", ALL),
            (["staff", 7, None], ALL),
        ]:
            cases.append(({"groups": groups}, expected))
        self.expect({}, cases)

    def test_only_access_tokens_with_a_verified_name_are_admitted(self) -> None:
        self.start(*self.keys(), "--jwt-claim", "email")
        cases = [({"email_verified": mark}, ALL) for mark in [True, "true", None]]
        cases += [({"email_verified": mark}, 401) for mark in [False, "false", 0]]
        cases += [({"xms_edov": False}, 401), ({"typ": "Refresh"}, 401)]
        cases += [({"header": {"typ": kind}}, ALL) for kind in [None, "application/at+JWT"]]
        cases += [({"header": {"typ": kind}}, 401) for kind in ["logout+jwt", "id_token+jwt"]]
        cases += [({"header": {"typ": "acme+jwt"}}, ALL), ({"typ": "service"}, ALL)]
        self.expect({"email": "bo@partner.example"}, cases)
