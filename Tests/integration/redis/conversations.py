"""Command sequences that are compared with a real redis-server. Every Redis command needs at least one line here or in the files beside it."""

import re

from collection_conversations import UNORDERED

# The dump of a list of a and b.
PAYLOAD = bytes.fromhex("0102016101620600a445f8fe205626d6")
# Each line is a conversation on keys of its own; commands are separated by " | ", and "''" is an empty argument. "¶" is a line break.
CONVERSATIONS = """
SET k v | GET k | SET k w NX | SET k w XX | GET k | SET k x GET | SET k y NX GET | GET none | SET none v XX | GET none
SET k v EX 100 | TTL k | SET k w KEEPTTL | TTL k | SET k w | TTL k | SET k v PX 99990 | TTL k | PERSIST k | PERSIST k | TTL k
SET k v EX 0 | SET k v EX -1 | SET k v EX x | SET k v NX XX | SET k v EX 1 PX 1 | SET k v KEEPTTL EX 1 | SET k v FOO | SET k
SETEX k 100 v | TTL k | SETEX k 0 v | PSETEX k 100000 v | TTL k | PSETEX k x v | SETEX k 99999999999999999 v
SETNX k v | SETNX k w | GET k | GETSET k x | GETSET n x | GETDEL k | GETDEL k | GET k | STRLEN n | STRLEN k
INCR c | INCR c | DECR c | INCRBY c 41 | DECRBY c 2 | GET c | INCRBY c x | INCRBY c 1.5 | INCRBY c 9223372036854775807 | GET c
SET c 9223372036854775806 | INCR c | INCR c | DECRBY c -9223372036854775808 | SET c -9223372036854775807 | DECR c | DECR c
SET c abc | INCR c | SET c 010 | INCR c | SET c +1 | INCR c | SET c " 1" | INCR c | SET c -0 | INCR c | SET c 1.0 | INCR c | SET c '' | INCR c
SET c 5 EX 100 | INCR c | TTL c | DECRBY c 6 | GET c | DEL c | INCR c | TTL c | SET c 7 | INCRBY c 0 | GET c | GETDEL c | INCR c
INCRBYFLOAT f 10.5 | INCRBYFLOAT f 0.1 | INCRBYFLOAT f -5 | INCRBYFLOAT f 0.4 | SET f 5.5 | INCRBYFLOAT f 200 | GET f | INCRBYFLOAT f x | INCRBYFLOAT f -205.5
SET f 0.1 | INCRBYFLOAT f 0.2 | SET f 3.0e3 | INCRBYFLOAT f 1 | SET f abc | INCRBYFLOAT f 1 | SET f 3 | INCRBYFLOAT f 1.000 | INCR f | INCRBYFLOAT n 0
APPEND k ab | APPEND k cd | GET k | APPEND k '' | STRLEN k | SET k v EX 100 | APPEND k w | TTL k
SET k "hello world" | GETRANGE k 0 4 | GETRANGE k -5 -1 | GETRANGE k 4 2 | GETRANGE k 0 -1 | GETRANGE k 20 30 | GETRANGE n 0 1 | GETRANGE k x 1
SET g a | GETRANGE g 0 -2 | GETRANGE g -5 -3 | GETRANGE g -3 -5 | BITCOUNT g -2 -2 | BITCOUNT g 0 -20 BIT | BITCOUNT g -3 -5 | SETBIT g 1 1 | SETBIT g 8 0
MODULE LIST | CLIENT KILL | XINFO HELP x | CONFIG GET | SLOWLOG LEN x | CLIENT NO-EVICT x
MULTI | SET k 1 | MULTI | INCR k | EXEC | CONFIG SET slowlog-max-len 5 x
COMMAND LIST FILTERBY PATTERN HINCRB? | COMMAND LIST FILTERBY MODULE none | COMMAND LIST FILTERBY | COMMAND LIST FILTERBY x y
SUBSTR k 0 1 | SET k abc | SUBSTR k 0 1 | GETRANGE k -100 1 | GETRANGE k 1 100 | GETRANGE k -1 -100
SETRANGE k 3 abc | GET k | SETRANGE k 0 X | GET k | SETRANGE k -1 a | SETRANGE n 5 '' | EXISTS n | SETRANGE k x a
SETBIT b 7 1 | GET b | GETBIT b 7 | GETBIT b 0 | GETBIT b 100 | SETBIT b 7 0 | SETBIT b 20 1 | STRLEN b | SETBIT b 1 2 | SETBIT b -1 1 | GETBIT b x | GETBIT n 3
SET b foobar | BITCOUNT b | BITCOUNT b 0 0 | BITCOUNT b 1 1 | BITCOUNT b 1 1 BYTE | BITCOUNT b 5 30 BIT | BITCOUNT b -2 -1 | BITCOUNT b 0 | BITCOUNT n | BITCOUNT b 3 1 | BITCOUNT b 0 1 X
SET k v | EXPIRE k 100 | TTL k | EXPIRE k 50 GT | EXPIRE k 50 LT | EXPIRE k 200 NX | EXPIRE k 200 XX | TTL k | EXPIRE n 1 | EXPIRE k x | EXPIRE k 1 FOO | EXPIRE k 1 NX XX | EXPIRE k 1 GT LT
SET k v | PEXPIRE k 100000 | TTL k | EXPIRE k 0 | EXISTS k | SET k v | EXPIRE k -5 | EXISTS k | SET k v | EXPIRE k 9223372036854775807
SET k v | EXPIREAT k 4102444800 | EXPIRETIME k | PEXPIRETIME k | PEXPIREAT k 4102444800500 | PEXPIRETIME k | EXPIRETIME k | EXPIREAT k 1 | EXISTS k | EXPIRETIME k | SET k v | EXPIRETIME k | EXPIREAT n 4102444800
SET k v | GETEX k | GETEX k EX 100 | TTL k | GETEX k PERSIST | TTL k | GETEX k PX 100000 | TTL k | GETEX k EXAT 4102444800 | EXPIRETIME k | GETEX n EX 1 | GETEX k EX | GETEX k FOO | GETEX k EX 0 | GETEX k NX
MSETNX a 1 b 2 | MSETNX b 3 d 4 | MGET a b d | MSETNX a | MSET a 1 b 2 a 3 | MGET a b n | MSET a | EXISTS a b n a | DEL a b n | TOUCH a b | UNLINK a
SET a v EX 100 | RENAME a b | TTL b | GET a | RENAME n b | RENAMENX b a | SET b x | RENAMENX a b | RENAME a a | GET a | RENAMENX a a | RENAMENX n a
SET a v EX 100 | COPY a b | GET b | TTL b | COPY a b | SET a w | COPY a b REPLACE | GET b | TTL b | COPY n b | COPY a a | COPY a b DB 99 | COPY a b FOO | TOUCH a b n
DUMP n | RESTORE k 0 PAYLOAD | LRANGE k 0 -1 | RESTORE k 0 PAYLOAD | RESTORE k 100000 PAYLOAD REPLACE FREQ 3 | TTL k | RESTORE-ASKING k 0 PAYLOAD REPLACE | TTL k | LLEN k | RESTORE k 1 PAYLOAD ABSTTL REPLACE | EXISTS k
SET k v | MULTI | INCR n | RESTORE k 0 PAYLOAD | EXEC | EVAL "redis.call('incr', KEYS[1]) return redis.pcall('restore', KEYS[2], 0, ARGV[1]).err" 2 n k PAYLOAD | GET n
RESTORE k 0 damaged | RESTORE k -1 PAYLOAD | RESTORE k x PAYLOAD | RESTORE k 0 PAYLOAD FOO | RESTORE k 0 PAYLOAD FREQ 256 | RESTORE k 0 PAYLOAD IDLETIME -1 | RESTORE k 0 PAYLOAD IDLETIME 1 FREQ 1 | RESTORE k 1 PAYLOAD ABSTTL
TYPE n | SET k v | TYPE k | OBJECT ENCODING k | SET k 12 | OBJECT ENCODING k | OBJECT REFCOUNT n | OBJECT ENCODING n
MULTI | SET k 1 | INCR k | GET k | EXEC | GET k | MULTI | EXEC | EXEC | DISCARD | MULTI | MULTI | DISCARD | GET k
MULTI | SET a 1 | SET b 2 | MGET a b | INCR b | EXEC | MGET a b | MULTI | SET a x | INCR a | GET a | EXEC | GET a
MULTI | SET a 1 | NOPE | EXEC | GET a | MULTI | GET | SET a 1 | EXEC | GET a | MULTI | SET a 1 | DISCARD | GET a
MULTI | PING | ECHO x | SET k v EX 100 | TTL k | DEL k | EXISTS k | EXEC | MULTI | SET k v | SET k w XX GET | APPEND k z | STRLEN k | GETDEL k | GET k | EXEC
WATCH k | SET k 1 | MULTI | SET k 2 | EXEC | GET k | WATCH k | MULTI | SET k 2 | EXEC | GET k | WATCH k | GET k | UNWATCH | SET k 3 | MULTI | INCR k | EXEC
WATCH a b | SET b 1 | MULTI | SET a 2 | EXEC | GET a | WATCH a b | MULTI | SET a 2 | SET b 3 | EXEC | MGET a b | MULTI | WATCH a | DISCARD | WATCH n | MULTI | MGET a b | EXEC
SET k v | WATCH k | DEL k | MULTI | SET k w | EXEC | WATCH k | EXPIRE k 10 | MULTI | SET k w | EXEC | GET k | WATCH | MULTI | GET k | SELECT 1 | GET k | SELECT 0 | EXEC
WATCH k | MULTI | EXEC | WATCH k | MULTI | PING | TOUCH a b | MSET a 1 b 2 | RENAME a c | EVAL "return redis.call('INCR',KEYS[1])" 1 c | PUBLISH x y | SELECT 1 | GET c | SELECT 0 | DEL b c n | UNWATCH | EXEC | EXISTS a b c
MULTI | EVALSHA ffffffffffffffffffffffffffffffffffffffff 0 | SCRIPT LOAD "return 7" | SET a 1 | EVAL "return redis.call('MGET',KEYS[1],KEYS[2])" 2 a s | SADD s m1 | EVAL "return redis.call('MGET',KEYS[1],KEYS[2])" 2 a s | EXEC
GET | GET a b | INCR | INCR a b | INCRBY a | APPEND a | GETRANGE a 1 | SETBIT a 1 | COPY a | RENAME a | EXPIREAT a | MSETNX | TOUCH | OBJECT | SETRANGE a 1 | GETEX | TIME x | RANDOMKEY x
EVAL "return 1" 0 | EVAL "return {1,2,{3,'x'},false,true,nil,5}" 0 | EVAL "return {ok='fine'}" 0 | EVAL "return {err='BAD luck'}" 0 | EVAL "return 3.99" 0 | EVAL "return nil" 0 | EVAL "return false" 0 | EVAL "return 'x'" 0
EVAL "return {KEYS[1],KEYS[2],ARGV[1],#ARGV}" 2 a b x y | EVAL "return redis.call('SET',KEYS[1],ARGV[1])" 1 k v | EVAL "return redis.call('GET',KEYS[1])" 1 k | EVAL "return redis.call('get',KEYS[1])" 1 n | EVAL "return redis.call('INCR',KEYS[1])" 1 c | GET c
EVAL "redis.call('SET',KEYS[1],'x') redis.call('APPEND',KEYS[1],'y') redis.call('EXPIRE',KEYS[1],100) return {redis.call('GET',KEYS[1]),redis.call('TTL',KEYS[1]),redis.call('STRLEN',KEYS[1])}" 1 k | GET k | TTL k
SET k v | EVAL "if redis.call('get',KEYS[1]) == ARGV[1] then return redis.call('del',KEYS[1]) else return 0 end" 1 k w | EVAL "if redis.call('get',KEYS[1]) == ARGV[1] then return redis.call('del',KEYS[1]) else return 0 end" 1 k v | EXISTS k
SET k abc | EVAL "local r = redis.pcall('INCR',KEYS[1]) return r['err']" 1 k | EVAL "return redis.pcall('INCR',KEYS[1])" 1 k | EVAL "return redis.call('MGET',KEYS[1],KEYS[2])" 2 k n | EVAL "return redis.call('DEL',KEYS[1],KEYS[2])" 2 k n
EVAL "return redis.sha1hex('')" 0 | EVAL "return redis.sha1hex('abc')" 0 | EVAL "return redis.status_reply('TEST')" 0 | EVAL "return redis.error_reply('MY ERR')" 0 | EVAL "return type(redis.call('TIME')[1])" 0 | EVAL "return tostring(redis.call('PING')['ok'])" 0
EVAL "return cjson.encode({1,2,{a='x'}})" 0 | EVAL "return cjson.decode(ARGV[1]).b[2]" 0 '{"b":[1,42]}' | EVAL "return bit.band(12,10)" 0 | EVAL "return bit.tohex(255)" 0 | EVAL "return string.format('%.2f',math.floor(7.9))" 0 | EVAL "return #string.rep('x',1000)" 0
EVAL "local t={} for e=0,62 do for _,n in ipairs{2^e,2^e-1,-2^e,-2^e-1,e+.5,e/7} do local p=cmsgpack.pack(n) t[#t+1]={p,cmsgpack.unpack(p)==n} end end return t" 0 | EVAL "return cmsgpack.pack(nil,true,false,{},{a={1,2}},{[2]=1},1/0)" 0
EVAL "local t={} for _,n in ipairs{0,15,16,31,32,255,256,65536} do local a,m={},{} for i=1,n do a[i]=i m[-i]=i end local s,b,c=cmsgpack.unpack(cmsgpack.pack(('x'):rep(n),a,m)) t[#t+1]={redis.sha1hex(cmsgpack.pack(s,b)),#cmsgpack.pack(c),c[-n]} end return t" 0
EVAL "local t={} t[1]=t return cmsgpack.pack(t)" 0 | EVAL "local p,t=cmsgpack.pack({1.1,'abc',{a=70000}}),{} for i=0,#p do t[i+1]=pcall(cmsgpack.unpack,p:sub(1,i)) end return t" 0
EVAL "local p=struct.pack('dLc0',15,3,'abc') return {p,struct.unpack('dLc0',p)}" 0 | EVAL "local f='>bBh<Hi3xI8fsc2' local p=struct.pack(f,-1,255,-2,513,-70000,2^40,4,'ab','xyz') return {p,struct.unpack(f,p)}" 0 | EVAL "return {struct.size('!4bdh'),struct.pack('!bl',1,-1),struct.unpack('B','abc',3)}" 0
EVAL "local t={} for i,f in ipairs{'d','s','c0','Bc0','c99999999999','?'} do t[i]=pcall(struct.unpack,f,'abc') end return {t,(pcall(struct.pack,'bb',1)),(pcall(struct.size,'s'))}" 0
RPUSH a 1 2 | EVAL "local r,k=redis.pcall,KEYS return {r('RENAME',k[1],k[2]),r('COPY',k[2],k[3]),r('RENAMENX',k[2],k[3]),r('RENAME',k[1],k[2]),r('MSETNX',k[1],1,k[2],2),r('MSETNX',k[1],3)}" 3 a b c | GET a | LRANGE b 0 -1 | LRANGE c 0 -1
EVAL "local c=cmsgpack local p=c.pack(1,'two',{3}) return {{c.unpack_one(p)},{c.unpack_one(p,5)},{c.unpack_limit(p,2)},{c.unpack_limit(p,9,1)},(pcall(c.unpack_one,p,99))}" 0
FUNCTION FLUSH | FUNCTION LOAD "#!lua name=lib¶redis.register_function('add',function(k,a) return redis.call('INCRBY',k[1],a[1]) end)" | FCALL add 1 c 5 | MULTI | FCALL ADD 1 c 2 | FCALL none 0 | EXEC | FCALL_RO add 1 c 1 | FCALL add 2 c | FCALL add x | FCALL add -1 | FUNCTION LIST WITHCODE | FUNCTION STATS | FUNCTION KILL
FUNCTION LOAD "#!lua name=lib¶redis.register_function('f',function() end)" | FUNCTION LOAD "#!lua name=two¶redis.register_function('add',function() end)" | FUNCTION LOAD REPLACE "#!lua name=lib¶redis.register_function{function_name='say',callback=function(k,a) return cjson.encode(a) end,flags={'allow-oom','no-writes'},description='d'}" | FCALL_RO say 0 hi | FCALL add 0 | FUNCTION LIST LIBRARYNAME L* | FUNCTION LIST LIBRARYNAME x* | FUNCTION DELETE lib | FUNCTION DELETE lib | FUNCTION LIST
FUNCTION LOAD "return 1" | FUNCTION LOAD "#!lua¶" | FUNCTION LOAD "#!js name=l¶" | FUNCTION LOAD "#!lua name=a-b¶" | FUNCTION LOAD "#!lua name=l¶" | FUNCTION LOAD "#!lua name=l¶x x" | FUNCTION LOAD "#!lua name=l¶redis.register_function('f',1)" | FUNCTION LOAD NOW code | FUNCTION FLUSH NOW | FUNCTION RESTORE nonsense | FUNCTION RESTORE nonsense NOW | FUNCTION LIST NOW | EVAL "return {redis.acl_check_cmd('get','k'),redis.pcall('get',{}),redis.pcall()}" 0
SCRIPT LOAD "return 7" | EVALSHA 1cb8a21ddab2c7ae6c4a1ae6a98b1bba2d1ba0a7 0 | SCRIPT EXISTS ffffffffffffffffffffffffffffffffffffffff | EVALSHA ffffffffffffffffffffffffffffffffffffffff 0 | EVAL "return 1" | EVAL "return 1" x | EVAL "return 1" -1 | EVAL "return 1" 2 a
EVAL "return redis.call('INCR',KEYS[1]..KEYS[2])" 2 '' c | EVAL_RO "return redis.call('GET',KEYS[1])" 1 k | SET k v | EVAL_RO "return redis.call('GET',KEYS[1])" 1 k | MULTI | SET a 1 | EVAL "return redis.call('INCR',KEYS[1])" 1 a | GET a | EXEC
EVAL "return tonumber('0x10')" 0 | EVAL "local t = {} for i=1,3 do t[i] = i*2 end return t" 0 | EVAL "return {tostring(1/2), select('#',1,2,3), (string.gsub('hello','l','L'))}" 0 | EVAL "return unpack({1,2})" 0 | EVAL "return table.concat({'a','b'},'-')" 0
EVAL "return {map={a=1}}" 0 | EVAL "return {set={a=true}}" 0 | EVAL "return {double=1.5}" 0 | EVAL "return {1,{double=-0.25},{map={}},'x'}" 0 | EVAL "return {big_number='123'}" 0 | EVAL "return {type(redis.REDIS_VERSION),redis.REDIS_VERSION_NUM>=0x70000}" 0 | EVAL "return {pcall(redis.call,'LPUSH',KEYS[1])}" 1 k | EVAL "local _,e=pcall(error,{code=1}) return e.code" 0
HSET h f 1 | ZADD z 1.5 m | SADD s m | EVAL "redis.setresp(3) local r=redis.call return {r('HGETALL',KEYS[1]).map.f,r('ZSCORE',KEYS[2],'m'),r('SMEMBERS',KEYS[3]),r('GET',KEYS[4])==nil,true,false}" 4 h z s n | EVAL "return redis.call('HGETALL',KEYS[1])" 1 h | EVAL "return (pcall(redis.setresp,4))" 0
EVAL "local t={} for i=1,7997 do t[i]=i end return redis.call('RPUSH',KEYS[1],unpack(t))" 1 l | LINDEX l -1 | EVAL "redis.call('SET',KEYS[1],'here') redis.call('SELECT',3) redis.call('SET',KEYS[1],'there') return redis.call('GET',KEYS[1])" 1 k | GET k | EVAL "return redis.pcall('SELECT',99)" 0 | EVAL "return redis.call('COPY',KEYS[1],KEYS[2],'DB',3)" 2 k c | SELECT 3 | MGET k c | SELECT 0
SET k 1 | EVAL "local r=redis.call r('DEL',KEYS[1]) r('SET',KEYS[2],1) return {r('KEYS',KEYS[1]),r('KEYS',KEYS[2])}" 2 k n | RPUSH l 1 | EVAL "return {redis.call('BLMPOP',0,1,KEYS[1],'LEFT'),redis.call('BLMPOP',0,1,KEYS[1],'LEFT')}" 1 l | SCRIPT KILL
PUBLISH a x | PUBSUB NUMSUB a | PUBSUB NUMPAT | PUBSUB CHANNELS nothing* | CLUSTER INFO | UNSUBSCRIBE | PUNSUBSCRIBE x | PUBLISH a
SUBSCRIBE a | UNSUBSCRIBE a | PSUBSCRIBE x* | PUNSUBSCRIBE
SPUBLISH a x | PUBSUB SHARDNUMSUB a | PUBSUB SHARDCHANNELS nothing* | SUNSUBSCRIBE | SUBSCRIBE a | SSUBSCRIBE a | SSUBSCRIBE b | UNSUBSCRIBE | SUNSUBSCRIBE a | SUNSUBSCRIBE | SPUBLISH a | MULTI | UNSUBSCRIBE a | SPUBLISH a x | EXEC
ROLE | ROLE x | WAIT xx 0 | WAIT 0 xx | WAIT 0 -1 | WAIT 0 | MONITOR x
SET n -9223372036854775808 | INCRBY n 9223372036854775807 | INCRBY n 9223372036854775807 | GET n | HSET h f1 -9223372036854775808 | HINCRBY h f1 9223372036854775807 | HINCRBY h f1 9223372036854775807 | HGET h f1
COMMAND GETKEYS MSET a 1 b 2 | COMMAND GETKEYS ZUNIONSTORE d 2 a b | COMMAND GETKEYS EVAL return 1 k v | COMMAND GETKEYS BLPOP a b 0 | COMMAND GETKEYS LMPOP 5 a LEFT | COMMAND GETKEYS NOPE a | COMMAND INFO nope | CLIENT LIST ID xx | CLIENT LIST TYPE xx
PING | PING hello | PING a b | ECHO x | SELECT 99 | SELECT x | SELECT 0 | FOO bar | foo | gEt k
"""
# These are compared only if the installed server is Valkey 9 or later.
VALKEY_9 = """
SET k v1 IFEQ v0 | SET k v1 IFEQ '' GET | SET k v1 | SET k v2 IFEQ v0 GET | SET k v2 IFEQ v1 EX 100 | TTL k | SET k v3 KEEPTTL IFEQ v2 GET | TTL k | SET k v4 IFEQ v3 PXAT 1 | EXISTS k
SET k v1 IFEQ | SET k v1 IFEQ v0 NX | SET k v1 XX IFEQ v0 | SET k v1 IFEQ v0 IFEQ v0 | SET k v1 IFEQ v0 EX 0 | RPUSH l 1 | SET l 2 IFEQ 1 | DELIFEQ l 1 | DELIFEQ l
DELIFEQ k '' | SET k v1 | DELIFEQ k v2 | DELIFEQ k v1 | INCR k | MULTI | SET k 2 IFEQ 1 | DELIFEQ k 1 | EXEC | EVAL "return redis.call('DELIFEQ',KEYS[1],2)" 1 k | EXISTS k
"""


def words_of(text, prefix):
    """The words of a command, with keys that no other conversation has."""
    words = [word[1:-1].replace("¶", "\n") if word[0] in "'\"" else word for word in re.findall(r'"[^"]*"|\'\'|\S+', text)]
    return [f"{prefix}{word}" if place and re.fullmatch("[a-z]", word) else word for place, word in enumerate(words)]


def in_order(command, reply):
    """The reply with its members sorted, if Redis lists them in the order in which it happens to keep them."""
    if command not in UNORDERED or not isinstance(reply, list):
        return reply
    if command.endswith("SCAN"):
        return [*reply[:2], in_order("HGETALL" if command == "HSCAN" else "SMEMBERS", reply[2])]
    step = 2 if command == "HGETALL" else 1
    return [reply[0], *sorted(reply[place : place + step] for place in range(1, len(reply), step))]
