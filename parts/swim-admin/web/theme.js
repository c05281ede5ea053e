// Sets the theme: light, dark or system. Not a module, so that it runs before the first paint.
(() => {
  const root = document.documentElement;
  const storedTheme = () => {
    try {
      return localStorage.getItem('swim-theme') ?? 'system';
    } catch {
      return 'system'; // Storage may be disabled.
    }
  };
  const applyTheme = (theme) => {
    if (theme === 'system') delete root.dataset.theme;
    else root.dataset.theme = theme;
  };
  applyTheme(storedTheme());
  document.addEventListener('DOMContentLoaded', () => {
    const button = document.getElementById('theme');
    let theme = storedTheme();
    const labelButton = () => { button.textContent = `Theme: ${theme}`; };
    button.addEventListener('click', () => {
      theme = { system: 'light', light: 'dark', dark: 'system' }[theme] ?? 'light';
      try {
        localStorage.setItem('swim-theme', theme);
      } catch {
        // Storage may be disabled. The choice is then lost when the page is reloaded.
      }
      applyTheme(theme);
      labelButton();
    });
    labelButton();
  });
})();
