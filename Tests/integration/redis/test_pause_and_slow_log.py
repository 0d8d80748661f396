"""CLIENT PAUSE and SLOWLOG on real connections. The rules themselves are tested in GyreRedisTests."""

from harness import is_error, until


def test_paused_write_runs_after_the_pause_unless_its_client_has_left(nodes):
    admin = nodes[0].client()
    patient = nodes[0].client()
    impatient = nodes[0].client()
    assert admin("CLIENT", "PAUSE", 600_000, "WRITE") == "OK"
    try:
        patient.send([["SET", "paused:kept", "v"], ["GET", "paused:kept"]])
        impatient.send([["SET", "paused:dropped", "v"]])
        until(lambda: "blocked_clients:2\r\n" in admin("INFO", "clients"))
        impatient.close()
        until(lambda: "blocked_clients:1\r\n" in admin("INFO", "clients"))
        assert admin("EXISTS", "paused:kept", "paused:dropped") == 0
    finally:
        assert admin("CLIENT", "UNPAUSE") == "OK"
    assert [patient.reply(), patient.reply()] == ["OK", "v"]
    assert admin("EXISTS", "paused:dropped") == 0


def test_config_get_shows_the_slow_log_parameters(nodes):
    client = nodes[0].client()
    assert is_error(client("CONFIG", "SET", "slowlog-max-len", -1))
    assert client("CONFIG", "SET", "slowlog-log-slower-than", 20_000, "slowlog-max-len", 50) == "OK"
    assert client("CONFIG", "GET", "slowlog-*") == ["slowlog-log-slower-than", "20000", "slowlog-max-len", "50"]
