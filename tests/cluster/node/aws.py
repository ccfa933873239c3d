"""Stand-ins for IAM and STS, which enforce what bao-backup's printed scripts have set up."""

import json
import os
import sys
from contextlib import contextmanager
from urllib.parse import parse_qsl

from tests.fakes.cloud_tools import Cloud, RefusedError
from tests.harness.http_server import HttpResponse, HttpServer
from tests.harness.storage.identities import Temporary, TokenService, refused
from tests.harness.storage.minio import ADMIN

AUDIENCE = "sts.amazonaws.com"
_AWS = """#!{python} -IS
import http.client, json, os, sys
connection = http.client.HTTPConnection("127.0.0.1", {port})
connection.request("POST", "/", json.dumps([os.getcwd(), ["aws", *sys.argv[1:]]]))
response = connection.getresponse()
(print if response.status == 200 else sys.exit)(response.read().decode())
"""


@contextmanager
def aws_account(folder, programs):
    """Yield an empty fake AWS account, and put an `aws` command that manages it into `programs`."""
    cloud = Cloud(folder)

    def answer(request):
        try:
            return HttpResponse(200, cloud.call(*json.loads(request.text)))
        except RefusedError as error:
            return HttpResponse(400, str(error))

    with HttpServer(answer) as server:
        (programs / "aws").write_text(_AWS.format(python=os.path.realpath(sys.executable), port=server.port))
        (programs / "aws").chmod(0o700)
        yield cloud


def admitted_subjects(trust_policy, issuer):
    """Return the subjects of this issuer that the trust policy allows to assume its role."""
    host = issuer.removeprefix("https://")
    (statement,) = trust_policy["Statement"]
    assert (statement["Effect"], statement["Action"]) == ("Allow", ["sts:AssumeRoleWithWebIdentity"])
    if not statement["Principal"]["Federated"].endswith(f":oidc-provider/{host}"):
        return []
    conditions = statement["Condition"]["StringEquals"]
    assert conditions[f"{host}:aud"] == AUDIENCE
    subjects = conditions[f"{host}:sub"]
    return subjects if isinstance(subjects, list) else [subjects]


class RoleService(TokenService):
    """Admits the subjects of one role's trust policy. MinIO limits their keys to the role's policies."""

    def __init__(self, site, cloud, role_arn, authority):
        self._site, self._cloud, self._arn = site, cloud, role_arn
        self._role = role_arn.rpartition("/")[2]
        site.administrator.keys_of(self._role)
        address = site.plane.network.address
        super().__init__(self._keys, self._subject, authority.server_context("sts", (address,)), address)

    def answer(self, request):
        form = dict(parse_qsl(request.text))
        subjects = admitted_subjects(self._cloud.roles[self._role], self._site.plane.issuer)
        if form["RoleArn"] != self._arn or self._subject(form["WebIdentityToken"]) not in subjects:
            return refused("AccessDenied", 403)
        return super().answer(request)

    def _subject(self, token):
        """Return the token's user, or None unless Kubernetes issued the token for AWS."""
        review = {"spec": {"token": token, "audiences": [AUDIENCE]}}
        status = self._site.plane.create("/apis/authentication.k8s.io/v1/tokenreviews", review)["status"]
        return status["user"].get("username")

    def _keys(self):
        policies = self._cloud.inline[self._role].values()
        statements = [statement for policy in policies for statement in policy["Statement"]]
        merged = json.dumps({"Version": "2012-10-17", "Statement": statements}).encode()
        self._site.store.root.call_api("PUT", f"{ADMIN}/add-canned-policy", {"name": self._role}, merged)
        return Temporary(self._site.administrator.users[self._role].keys)
