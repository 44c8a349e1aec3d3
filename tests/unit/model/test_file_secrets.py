"""Recognition of passwords in secret files."""

import time

import pytest

from clussvc.model.security.file_secrets import texts_of_file
from clussvc.model.security.redaction import Redactor, texts_of_property

FORMS = [
    # YAML
    "password: @",
    "password: @  # note",
    "password: '@' # it's quoted",
    'db:\n  main:\n    "password": "@"\n    host: db',
    "users:\n- password: @\n  name: ann",
    "passwords:\n- other\n- @ # old\nhost: db",
    "passwords:\n  ann: @",
    "passwords: [other, @]",
    "db: {user: ann, password: @, host: db}",
    "db: [{password: @}]",
    "password: |\n  @\nhost: db",
    "password: >- # note\n\n  @",
    "password:\n  @",
    "password:\n  value: '@'",
    "password: !!str &pw @",
    "env:\n  - name: DB_PASSWORD\n    value: @",
    "environment:\n  - DB_PASSWORD=@",
    "password: ${DB_PASSWORD:-@}",
    # JSON and TOML
    '{"user":"ann","password":"@","port":1}',
    '{"apiKey" :\n  "@"}',
    '[{"name": "DB_PASSWORD", "value": "@"}]',
    '{"passwords": [\n "a]b",\n "@"\n]}',
    '[db]\npassword = "@" # note',
    "db = { user = 'ann', password = '@' }",
    'password = """\n@"""',
    # INI, .env, shell and Java properties
    "[client]\npassword = @ ; note",
    "export DB_PASS=@",
    "export A=1 DB_PASS='@' B=2",
    "A=1 PGPASSWORD=@ psql",
    "DB_PASS=@; export DB_PASS",
    "# password = @",
    "spring.datasource.password : @",
    "db.password @",
    # XML
    "<db><password>@</password></db>",
    '<password type="plain">\n  @\n</password>',
    "<password><![CDATA[@]]></password>",
    '<db user="ann" password="@"/>',
    '<property name="db.password" value="@"/>',
    '<entry key="password">@</entry>',
    "<name>db.password</name>\n<value>@</value>",
    # A space after the key
    "requirepass @",
    'masterauth "@"',
    "user ann on >@ ~* +all",
    "set $api_token @;",
    "machine db login ann password @ account x",
    "  user admin insecure-password @ groups ops",
    "  stats auth admin:@",
    # Programming languages
    "define('DB_PASSWORD', '@');",
    "$cfg['Servers'][1]['password'] = '@';",
    "return ['user' => 'ann', 'password' => '@'];",
    "SECRET_KEY = r'@'",
    "PASSWORD: str = '@'",
    "PASSWORD = os.environ.get('DB_PASSWORD', '@')",
    "set :password, 'x'\nconfig = { :password => '@' }",
    "set :password, '@'",
    "CREATE USER ann IDENTIFIED BY '@';",
    # Positions
    "url: postgres://ann:@" + "\0db/shop",
    "url = jdbc:mysql://db/shop?password=@&ssl=1",
    'conn: "Server=db;Password=@;Port=1"',
    "conninfo = 'host=db password=@ user=ann'",
    "db:5432:*:ann:@",
    '"ann" "@"',
]


def shown(content, output):
    return Redactor(texts_of_file(content)).by_value(output)


@pytest.mark.parametrize("form", FORMS)
def test_a_password_is_found_in_each_format(form):
    for password in ("Zq-Horse-Battery", "horse"):
        content = form.replace("@", password).replace("\0", "@")
        for saved in (content, f"x\n{content}\nother: thing\n", "\ufeff" + f"{content}\n".replace("\n", "\r\n")):
            assert "as '***' here" == shown(saved, f"as '{password}' here"), saved


@pytest.mark.parametrize(
    ("content", "password"),
    [
        ("password: correct horse battery # note", "correct horse battery"),
        ("password: correct horse\n  battery", "correct horse battery"),
        ("password: >\n  horse\n  staple", "horse staple"),
        ("password: a#b,c;d}e", "a#b,c;d}e"),
        ("password: 'it''s mine'", "it's mine"),
        ("password: 'horse\\'\nuser: 'ann'", "horse\\"),
        (r'{"password": "a\"b\\c\u00e4\ud83d\ude00\/"}', 'a"b\\cä😀/'),
        (r"$password = 'a\'b\nc';", r"a'b\nc"),
        (r"export PASSWORD='it'\''s mine'", "it's mine"),
        (r"PASSWORD=two\ words", "two words"),
        ("db.password=a\\:b\\\n    cd", "a:bcd"),
        ("password = 100%%sure", "100%sure"),
        ("password = [horse", "[horse"),
        ("password = &horse", "&horse"),
        ('<a password="a&amp;b&#33;&#x3c;"/>', "a&b!<"),
        ("url=postgres://ann:p%40ss@db", "p@ss"),
        ("conn: Server=db;Password=two words;Port=1", "two words"),
        (r"*:*:*:ann:a\:b\\c", r"a:b\c"),
        ("db: {token: " + "Ab-" * 200 + ", a: b}", "Ab-" * 200),
        ("key: Zq-Horse-Battery", "Zq-Horse-Battery"),
        ('{"tokens": ["horsebattery"]}', "horsebattery"),
        ("rootpw horsebattery", "horsebattery"),
        ('proxy_set_header Authorization "Bearer horsebattery";', "horsebattery"),
        ('[{rabbit, [{default_pass, <<"horsebattery">>}]}].', "horsebattery"),
        ("password: a b/c+d==", "a%20b/c%2Bd%3D%3D"),
        ("password: a b/c+d==", "a+b%2Fc%2Bd%3D%3D"),
    ],
)
def test_a_password_is_found_as_the_program_reads_it(content, password):
    assert "as *** here" == shown(content, f"as {password} here")


@pytest.mark.parametrize(
    ("content", "output"),
    [
        ("password: correct horse battery", "that is correct"),
        ("password = correct horse battery", "that is correct"),
        ("password:\nhost: primary", "the primary host"),
        ("database:\n  password: x\n[settings]\n<servers>", "database: [settings] <servers>"),
        ("password_file: /etc/app/pw\npassword_policy: strict", "/etc/app/pw is strict"),
        ("sort_key: created_at\nkey = production\nssl_key: /etc/ssl/a.key", "created_at production /etc/ssl/a.key"),
        ("max_tokens: 4096\ntoken_endpoint: https://id.example/token", "4096 https://id.example/token"),
        ("password: null\nsecret: true # note\ntoken: ${TOKEN}", "null true ${TOKEN}"),
        ("password: {{ vault_word }}\ndb: {password: {{ other_word }}}", "vault_word other_word"),
        ("# The password must change\nnote: the token expires soon", "it must change, and expires"),
        ("password:\n  min_length: 1024\n  policy: strict", "1024 strict"),
        ('fields = ["password", "username"]', "username"),
        ("fastcgi_pass backend;\nproxy_pass http://backend;", "backend"),
    ],
)
def test_ordinary_words_are_not_masked(content, output):
    assert output == shown(content, output)


@pytest.mark.parametrize(
    "unit",
    ["a", " ", "a:", "a.", "'", "\\", "pw=", "pw={", "pw=[]", "pw ", "pw:\n ", "pw=\\\n", "pw='\\", " >a", "pw=a;",
     "<pw><![CDATA[", "pw: |\n", 'pw="""a"', "pw=`", "pw>", "pw\n", "a=a1.", "pw' value=", "pw=&a ", "('pw=a"],
)  # fmt: skip
def test_the_time_is_linear(unit):
    def seconds(size):
        content = "pw=" + unit * (size // len(unit))
        began_s = time.thread_time()
        list(texts_of_file(content))
        return time.thread_time() - began_s

    # Eight times the size would take 64 times as long in quadratic time.
    assert seconds(16_000) < 24 * seconds(2_000) + 0.05


@pytest.mark.parametrize("printed", [ascii("Größe-x91-Zq"), repr("Größe-x91-Zq".encode())])
def test_a_secret_is_masked_with_pythons_escapes_of_other_letters(printed):
    redactor = Redactor(texts_of_property("Password", "Größe-x91-Zq", is_secret=True))

    assert redactor.redact(printed).endswith("'***'")
