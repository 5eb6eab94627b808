const [login, account, notes, add, logout, state] =
  ['login', 'account', 'notes', 'add', 'logout', 'state'].map(id => document.getElementById(id))

// Repeats a request while no node answers it. The 503 of the service and the 502 of a proxy pass.
const ask = async (path, options) => {
  for (;;) {
    const response = await fetch(path, options).catch(() => null)
    if (response?.status === 401) location.replace('./')
    if (response && ![502, 503, 504].includes(response.status)) return response
    state.textContent = 'Reconnecting …'
    await new Promise(resume => setTimeout(resume, 1000))
  }
}

// An EventSource reconnects by itself, but gives up after a status other than 200.
const follow = async last => {
  if (!(await ask('api/feed', { method: 'HEAD' })).ok) return
  const feed = new EventSource(last ? `api/feed?after=${last}` : 'api/feed')
  feed.onopen = () => state.textContent = 'Connected'
  feed.onmessage = event => {
    last = event.lastEventId
    // A note is a user's text, and must never become HTML.
    notes.appendChild(document.createElement('li')).textContent = JSON.parse(event.data).text
  }
  feed.onerror = () => {
    state.textContent = 'Reconnecting …'
    if (feed.readyState === EventSource.CLOSED) setTimeout(follow, 1000, last)
  }
}

add.onsubmit = async event => {
  event.preventDefault()
  const body = JSON.stringify({ text: add.elements.text.value })
  add.reset()
  // The key makes it safe to repeat the request.
  const response = await ask(`api/notes?key=${crypto.randomUUID()}`,
    { method: 'POST', headers: { 'content-type': 'application/json' }, body })
  state.textContent = response.ok ? 'Saved' : await response.text()
}

logout.onclick = async () => {
  await ask('api/login', { method: 'DELETE' })
  location.replace('./')
}

if (location.hash === '#notes') {
  [login.hidden, account.hidden] = [true, false]
  follow('')
}
