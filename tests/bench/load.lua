-- wrk script: one kind of request, in the dialect of one system.
--
-- TARGET: holdfast or etcd (its JSON gateway).  LOAD: put, get, stale, mix (nine gets, one put),
-- batch (of 100 sets) or txn (a put if the key exists, else a get).  SIZE: of a value in bytes; KEYS: how many there are;
-- The load "jobs" appends, claims and finishes jobs, with one request for each of the three.
-- PREFIX: a format for their names; REQUESTS: how many different ones there are.
--
-- The requests are made before the load begins, and then taken in turn: wrk has one thread, which must
-- not be what is measured.
local target, load = os.getenv("TARGET"), os.getenv("LOAD")
local size, keys = tonumber(os.getenv("SIZE") or 256), tonumber(os.getenv("KEYS") or 10000)
local lease = os.getenv("LEASE") -- for the load "keepalive"
local prefix = os.getenv("PREFIX") or "bench-%05d"
local requests_max = tonumber(os.getenv("REQUESTS") or 8192)
local BATCH, BYTES_MAX = 100, 256 * 1024 * 1024

local alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"

local function base64(text)
   local out = {}
   for i = 1, #text, 3 do
      local a, b, c = text:byte(i, i + 2)
      local n = a * 65536 + (b or 0) * 256 + (c or 0)
      local function at(shift) local k = math.floor(n / shift) % 64 + 1 return alphabet:sub(k, k) end
      out[#out + 1] = at(262144) .. at(4096) .. (b and at(64) or "=") .. (c and at(1) or "=")
   end
   return table.concat(out)
end

local value = string.rep("v", size)
local encoded = target == "etcd" and base64(value)
local json = { ["Content-Type"] = "application/json", Authorization = wrk.headers.Authorization }

local function key() return string.format(prefix, math.random(0, keys - 1)) end

local function holdfast_set(k) return '{"type":"set","key":"' .. k .. '","value":"' .. value .. '"}' end
local function etcd_put(k) return '{"key":"' .. base64(k) .. '","value":"' .. encoded .. '"}' end

-- A hundred different keys: etcd refuses one that comes twice.
local function batch(make)
   local sets, first = {}, math.random(0, keys - BATCH)
   for i = 0, BATCH - 1 do sets[#sets + 1] = make(string.format(prefix, first + i)) end
   return table.concat(sets, ",")
end

local make = {
   holdfast = {
      keepalive = function()
         return wrk.format("POST", "/leases/" .. lease .. "/keepalive", {}, "")
      end,
      put = function() return wrk.format("PUT", "/kv/" .. key(), json, '{"value":"' .. value .. '"}') end,
      get = function() return wrk.format("GET", "/kv/" .. key()) end,
      stale = function() return wrk.format("GET", "/kv/" .. key() .. "?consistency=stale") end,
      batch = function()
         return wrk.format("POST", "/batch", json, '{"operations":[' .. batch(holdfast_set) .. "]}")
      end,
      txn = function()
         local k = key()
         return wrk.format("POST", "/txn", json, '{"if":[{"key":"' .. k .. '","exists":true}],"then":[' ..
                           holdfast_set(k) .. '],"else":[{"type":"get","key":"' .. k .. '"}]}')
      end,
   },
   etcd = {
      keepalive = function()
         return wrk.format("POST", "/v3/lease/keepalive", json, '{"ID":"' .. lease .. '"}')
      end,
      put = function() return wrk.format("POST", "/v3/kv/put", json, etcd_put(key())) end,
      get = function() return wrk.format("POST", "/v3/kv/range", json, '{"key":"' .. base64(key()) .. '"}') end,
      stale = function()
         return wrk.format("POST", "/v3/kv/range", json, '{"key":"' .. base64(key()) .. '","serializable":true}')
      end,
      batch = function()
         return wrk.format("POST", "/v3/kv/txn", json, '{"success":[' ..
                           batch(function(k) return '{"requestPut":' .. etcd_put(k) .. "}" end) .. "]}")
      end,
      txn = function()
         local k = key()
         local name = '"key":"' .. base64(k) .. '"'
         return wrk.format("POST", "/v3/kv/txn", json, '{"compare":[{' .. name ..
                           ',"target":"CREATE","result":"GREATER","createRevision":"0"}],"success":[{"requestPut":' ..
                           etcd_put(k) .. '}],"failure":[{"requestRange":{' .. name .. "}}]}")
      end,
   },
   echo = {
      put = function() return wrk.format("PUT", "/kv/" .. key(), json, '{"value":"' .. value .. '"}') end,
      get = function() return wrk.format("GET", "/kv/" .. key()) end,
      stale = function() return wrk.format("GET", "/kv/" .. key() .. "?consistency=stale") end,
   },
}
for _, dialect in pairs(make) do
   dialect.mix = function(i) return i % 10 == 0 and dialect.put() or dialect.get() end
end

local requests, last = {}, 0

function init(args)
   math.randomseed(os.time() + tonumber(tostring({}):match("0x(%x+)"), 16) % 1000000)
   local bytes = 0
   for i = 1, requests_max do
      requests[i] = make[target][load](i)
      bytes = bytes + #requests[i]
      if bytes > BYTES_MAX then break end
   end
   last = math.random(0, #requests - 1)
end

request = function()
   last = last % #requests + 1
   return requests[last]
end

-- The request that finishes a job depends on the response to its pop, so it cannot be made in advance.
if load == "jobs" then
   local function post(path, body) return wrk.format("POST", path, json, body) end
   local finishes, append, pop, appends_next = {}, nil, nil, false

   function init(args)
      append = post("/batch", '{"operations":[{"type":"append","prefix":"jobs/","value":"' .. value .. '"}]}')
      pop = post("/batch", '{"operations":[{"type":"pop","prefix":"jobs/","to":"running/","ttl":"1h"}]}')
   end

   function request()
      if #finishes > 0 then return table.remove(finishes) end
      appends_next = not appends_next
      return appends_next and append or pop
   end

   function response(status, headers, body)
      local claim, revision = body:match('"claim":"(.-)","claim_revision":(%d+)')
      if not claim then return end
      finishes[#finishes + 1] = post("/txn", string.format(
         '{"if":[{"key":"%s","revision":%s}],"then":[{"type":"delete","key":"%s"},{"type":"delete","key":"%s"}]}',
         claim, revision, body:match('"key":"(.-)"'), claim))
   end
end

function done(summary, latency, requests)
   local e = summary.errors
   io.write(string.format(
      "RESULT rate=%.1f p50_us=%d p90_us=%d p99_us=%d p999_us=%d max_us=%d requests=%d refused=%d errors=%d\n",
      summary.requests / (summary.duration / 1e6), latency:percentile(50), latency:percentile(90),
      latency:percentile(99), latency:percentile(99.9), latency.max, summary.requests, e.status,
      e.connect + e.read + e.write + e.timeout))
end
