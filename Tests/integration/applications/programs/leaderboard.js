// A leaderboard with node-redis.
const assert = require('assert');
const redis = require('redis').createClient({ url: `redis://127.0.0.1:${process.argv[2]}` });

(async () => {
  await redis.connect();
  await Promise.all(Array.from({ length: 1000 }, (_, score) => redis.zAdd('board', { score, value: `p${score}` })));
  assert.deepEqual(await redis.multi().zIncrBy('board', 2000, 'p7').zRevRank('board', 'p7').exec(), [2007, 0]);
  assert.deepEqual(await redis.zRange('board', 0, 2, { REV: true }), ['p7', 'p999', 'p998']);
  await redis.quit();
})();
