"""Certificates stop working as logins when their authority is dropped or their node is removed, and TLS has no weak ciphers."""

import contextlib
import http.client
import signal
import ssl

import pytest
from audit_log import audit_records
from harness import gyre, until


class CertificateLogin:
    """A Redis connection and an HTTP connection that present the same client certificate."""

    def __init__(self, node, name):
        directory = node.certificates.directory
        context = node.certificates.context()
        context.load_cert_chain(directory / f"{name}.pem", directory / f"{name}-key.pem")
        self.redis = node.client(tls=context)
        self.http = http.client.HTTPSConnection(node.host, node.ports["http"], context=context, timeout=30)
        self.http.connect()
        self.http.auto_open = False

    def works(self):
        """Whether each of the two connections is served."""
        redis = False
        web = False
        with contextlib.suppress(OSError):
            redis = self.redis("ACL", "USERS") == ["ops"]
        with contextlib.suppress(OSError, http.client.HTTPException):
            self.http.request("GET", "/stats")
            response = self.http.getresponse()
            response.read()
            web = response.status == 200
        return redis, web


def secure_cluster(cluster, count):
    """Nodes that require TLS and logins. The user `ops` has a certificate."""
    nodes = cluster(count, partitions=8, replicas=1, certificates=True, start=False)
    nodes[0].configure(audit=cluster.directory / "audit")
    nodes.start()
    gyre("certs", "user", "ops", f"--dir={nodes[0].certificates.directory}")
    nodes[0].require_login()
    return nodes


@pytest.mark.timed
def test_dropping_a_ca_closes_the_connections_that_it_certified(cluster):
    node, _ = secure_cluster(cluster, 2)

    def change_certificates(*commands):
        renewals = node.log().count("certificate renewed")
        for words in commands:
            gyre("certs", *words.split(), f"--dir={node.certificates.directory}")
        node.send_signal(signal.SIGHUP)
        until(lambda: node.log().count("certificate renewed") > renewals, "the node has read the files")

    old = CertificateLogin(node, "ops")
    change_certificates("init --renew", "node n1", "user ops")
    new = CertificateLogin(node, "ops")
    assert old.works() == new.works() == (True, True)
    change_certificates("init --drop-old")
    # Prompt revocation is the promise under test.
    until(lambda: old.works() == (False, False), "the connections of the old CA end", 5)
    assert new.works() == (True, True)
    # The other node has kept its certificate.
    ended = [line for line in node.log().splitlines() if "no longer trusted" in line]
    assert len(ended) >= 3 and any("peer" in line for line in ended), ended


@pytest.mark.timed
def test_the_certificate_of_a_removed_node_is_not_a_login(cluster):
    node, second = secure_cluster(cluster, 2)
    before = CertificateLogin(node, "n2")
    assert before.works() == (True, True)
    second.kill()
    node.gyre("remove", "n2", "--force", admin=True)
    # Prompt revocation is the promise under test.
    until(lambda: before.works() == (False, False), "the connections of the removed node lose their permissions", 5)
    assert CertificateLogin(node, "n2").works() == (False, False)
    assert CertificateLogin(node, "n1").works() == (True, True)
    files = node.certificates.node("n2")
    result = node.gyre("user", "list", f"--tls-cert={files['tls_cert']}", f"--tls-key={files['tls_key']}", code=None)
    assert "was removed" in result.output
    assert audit_records(node, operation="remove", subject="n2")


def test_tls_has_no_cbc_ciphers(cluster):
    (node,) = secure_cluster(cluster, 1)

    def is_accepted(ciphers):
        context = node.certificates.context()
        context.maximum_version = ssl.TLSVersion.TLSv1_2
        context.set_ciphers(ciphers)
        with contextlib.suppress(OSError), node.client(tls=context):
            return True
        return False

    assert [is_accepted(ciphers) for ciphers in ("ECDHE+AESGCM", "ECDHE+CHACHA20", "AES:!AESGCM:!AESCCM")] == [True, True, False]
